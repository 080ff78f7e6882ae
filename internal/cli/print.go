package cli

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metatable "k8s.io/apimachinery/pkg/api/meta/table"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/printers"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry/retainedcheckpoint/columns"
)

// Formats are the output formats of Printer.Print. ListFormats are those of Printer.PrintList.
var (
	Formats     = []string{"table", "json", "yaml", "name"}
	ListFormats = []string{"table", "wide", "json", "yaml", "name"}
)

// Printer prints a Report in one of the supported formats.
type Printer struct {
	// Out receives the report. ErrOut receives the notices if the format cannot represent them.
	Out, ErrOut io.Writer
	// Format is one of Formats, or one of ListFormats for PrintList.
	Format string
}

// Print prints a report. The table format includes the notices. Other formats write them to
// ErrOut.
func (p *Printer) Print(report *Report) error {
	if p.Format == "table" {
		return printVerdicts(p.Out, report)
	}
	if err := p.printObjects(listOf(report)); err != nil {
		return fmt.Errorf("printing the report: %w", err)
	}
	return p.printNotices(report)
}

func (p *Printer) printObjects(list *corev1.List) error {
	switch p.Format {
	case "json":
		return display.PrintJSON(p.Out, list)
	case "name":
		for _, item := range list.Items {
			if err := (&printers.NamePrinter{}).PrintObj(item.Object, p.Out); err != nil {
				return err
			}
		}
		return nil
	}
	raw, err := display.MarshalPrintable(list, "")
	if err != nil {
		return err
	}
	if raw, err = yaml.JSONToYAML(raw); err != nil {
		return err
	}
	_, err = p.Out.Write(raw)
	return err
}

func (p *Printer) printNotices(report *Report) error {
	for _, n := range report.Notices {
		if _, err := fmt.Fprintf(p.ErrOut, "%s: %s: %s%s\n", n.State, n.Reason, inNamespace(n.Namespace), n.Message); err != nil {
			return err
		}
	}
	return nil
}

func inNamespace(namespace string) string {
	if namespace == "" {
		return ""
	}
	return "namespace " + namespace + ": "
}

// listOf returns the report's views as a List: checkpoints first, then intents.
func listOf(report *Report) *corev1.List {
	list := &corev1.List{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "List"}, Items: []runtime.RawExtension{}}
	add := func(view runtime.Object, kind string) {
		view.GetObjectKind().SetGroupVersionKind(views.SchemeGroupVersion.WithKind(kind))
		list.Items = append(list.Items, runtime.RawExtension{Object: view})
	}
	for i := range report.Checkpoints {
		add(report.Checkpoints[i].View.DeepCopy(), "RetainedCheckpoint")
	}
	for _, intent := range report.Intents {
		add(intent.DeepCopy(), "DeploymentIntent")
	}
	return list
}

// printVerdicts prints each checkpoint with its findings, followed by the notices.
func printVerdicts(out io.Writer, report *Report) error {
	var text strings.Builder
	short := report.terminalText()
	add := func(f *checkpoint.Finding, where string) {
		display.Wrap(&text, strings.ToLower(string(f.State)), short(string(f.Reason)+": "+where+f.Message))
	}
	for i := range report.Checkpoints {
		c := &report.Checkpoints[i]
		v := c.View
		acknowledged := "acknowledged"
		position := string(c.View.Status.Position)
		promoted := conditionOf(c.View, views.ConditionPromoted)
		if promoted.Status == metav1.ConditionUnknown {
			position = "position unknown"
		}
		if !c.Verdict.Acknowledged {
			acknowledged = "NOT ACKNOWLEDGED by any pod"
		}
		fmt.Fprintf(&text, "%s/%s %s    %s: %s, %s\n", display.Printable(v.Namespace), display.Printable(v.Status.Template.Name),
			display.Printable(fmt.Sprintf("%.8s", v.Status.Checksum)), position, c.Verdict.State, acknowledged)
		if promoted.Status == metav1.ConditionUnknown {
			display.Wrap(&text, "unknown", short(promoted.Reason+": "+promoted.Message))
		}
		for k := range c.Verdict.Findings {
			add(&c.Verdict.Findings[k], "")
		}
	}
	for i := range report.Notices {
		add(&report.Notices[i].Finding, inNamespace(report.Notices[i].Namespace))
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// PrintList prints the checkpoints without the intents. Notices go to ErrOut.
func (p *Printer) PrintList(report *Report, withNamespace bool) error {
	only := &Report{Checkpoints: report.Checkpoints, Notices: report.Notices}
	if p.Format != "table" && p.Format != "wide" {
		return p.Print(only)
	}
	if len(only.Checkpoints) == 0 {
		if _, err := fmt.Fprintln(p.ErrOut, "No checkpoints found."); err != nil {
			return err
		}
	} else if err := p.printTable(tableOf(only), withNamespace); err != nil {
		return fmt.Errorf("printing the list: %w", err)
	}
	return p.printNotices(report)
}

// tableOf builds the same table as the aggregated API.
func tableOf(report *Report) *metav1.Table {
	t := &metav1.Table{ColumnDefinitions: slices.Clone(columns.Definitions)}
	for i := range report.Checkpoints {
		v := report.Checkpoints[i].View
		cells := columns.Cells(v, metatable.ConvertToHumanReadableDateType(v.CreationTimestamp))
		t.Rows = append(t.Rows, metav1.TableRow{Object: runtime.RawExtension{Object: v}, Cells: printableCells(cells)})
	}
	return t
}

func (p *Printer) printTable(table *metav1.Table, withNamespace bool) error {
	var text bytes.Buffer // the table printer ignores write errors, so buffer its output
	if err := printers.NewTablePrinter(printers.PrintOptions{WithNamespace: withNamespace, Wide: p.Format == "wide"}).PrintObj(table, &text); err != nil {
		return err
	}
	_, err := text.WriteTo(p.Out)
	return err
}

func printableCells(cells []any) []any {
	for i, cell := range cells {
		if cell != "" {
			cells[i] = display.Printable(fmt.Sprint(cell))
		}
	}
	return cells
}
