package inspect

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metatable "k8s.io/apimachinery/pkg/api/meta/table"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/printers"
	"sigs.k8s.io/yaml"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/inventory"
)

// Formats are what a report can be printed as, and ListFormats what a list can.
var (
	Formats     = []string{"table", "json", "yaml", "name"}
	ListFormats = []string{"table", "wide", "json", "yaml", "name"}
)

// Printer prints reports.
type Printer struct {
	// Out takes the report, ErrOut what has no place in it.
	Out, ErrOut io.Writer
	// Format is one of Formats, for a list one of ListFormats.
	Format string
}

// Print prints a report. Only a table has room for notices.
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
		return printJSON(p.Out, list)
	case "name":
		for _, item := range list.Items {
			if err := (&printers.NamePrinter{}).PrintObj(item.Object, p.Out); err != nil {
				return err
			}
		}
		return nil
	}
	raw, err := encoded(list, "")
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

// listOf are the views as the API serves them: checkpoints, then intents.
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

// encoded is a value as indented JSON that can be printed.
func encoded(value any, indent string) ([]byte, error) {
	raw, err := json.MarshalIndent(value, "", indent)
	if err != nil {
		return nil, fmt.Errorf("encoding a %T: %w", value, err)
	}
	return append(escaped(raw), '\n'), nil
}

// printJSON prints a value, laid out like kubectl's.
func printJSON(out io.Writer, value any) error {
	raw, err := encoded(value, "    ")
	if err != nil {
		return err
	}
	_, err = out.Write(raw)
	return err
}

// escaped is the JSON without characters that JSON may hold as they are, while
// YAML may not and terminals obey them. What is printed comes from the input.
func escaped(raw []byte) []byte {
	var out bytes.Buffer
	for _, r := range string(raw) {
		if r >= 0x7f && r < 0xa0 || r == 0xfeff || r == 0xfffe || r == 0xffff {
			fmt.Fprintf(&out, "\\u%04x", r)
			continue
		}
		out.WriteRune(r)
	}
	return out.Bytes()
}

// quoted is a value of the input as a message shows it.
func quoted(text string) string {
	const longest = 256
	return strconv.Quote(text[:min(len(text), longest)])
}

// printable keeps a cell on its line and out of the terminal's controls.
func printable(cell string) string {
	if cell == "" {
		return "-"
	}
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f || r >= 0x80 && r < 0xa0 || r == 0x2028 || r == 0x2029 {
			return '?'
		}
		return r
	}, cell)
}

// printVerdicts prints the checkpoints, each with what was found on it, then the notices.
func printVerdicts(out io.Writer, report *Report) error {
	var text strings.Builder
	short := report.short()
	add := func(f *checkpoint.Finding, where string) {
		wrap(&text, strings.ToLower(string(f.State)), short(string(f.Reason)+": "+where+f.Message))
	}
	for i := range report.Checkpoints {
		c := &report.Checkpoints[i]
		v, acknowledged := c.View, "acknowledged"
		position, promoted := string(c.View.Status.Position), conditionOf(c.View, views.ConditionPromoted)
		if promoted.Status == metav1.ConditionUnknown {
			position = "of unknown position"
		}
		if !c.Verdict.Acknowledged {
			acknowledged = "NOT ACKNOWLEDGED by any pod"
		}
		fmt.Fprintf(&text, "%s/%s %s    %s: %s, %s\n", printable(v.Namespace), printable(v.Status.Template.Name),
			printable(fmt.Sprintf("%.8s", v.Status.Checksum)), position, c.Verdict.State, acknowledged)
		if promoted.Status == metav1.ConditionUnknown {
			wrap(&text, "unknown", short(promoted.Reason+": "+promoted.Message))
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

// PrintList prints checkpoints alone, and notices apart.
func (p *Printer) PrintList(report *Report, withNamespace bool) error {
	only := &Report{Checkpoints: report.Checkpoints, Notices: report.Notices}
	if p.Format != "table" && p.Format != "wide" {
		return p.Print(only)
	}
	if len(only.Checkpoints) > 0 {
		printer := printers.NewTablePrinter(printers.PrintOptions{WithNamespace: withNamespace, Wide: p.Format == "wide"})
		var text bytes.Buffer // the printer forgets errors of what it writes to
		err := printer.PrintObj(tableOf(only), &text)
		if err == nil {
			_, err = p.Out.Write(text.Bytes())
		}
		if err != nil {
			return fmt.Errorf("printing the list: %w", err)
		}
	} else if _, err := fmt.Fprintln(p.ErrOut, "No checkpoints found."); err != nil {
		return err
	}
	return p.printNotices(report)
}

// tableOf is the table of the aggregated API, but that the name, which has 90 digits, is
// wide, and eight digits of the checksum stand for it: every command takes them.
func tableOf(report *Report) *metav1.Table {
	t := &metav1.Table{ColumnDefinitions: slices.Clone(inventory.CheckpointColumns)}
	t.ColumnDefinitions[0].Priority = 1
	for i := range report.Checkpoints {
		v := *report.Checkpoints[i].View
		v.Status.Checksum = fmt.Sprintf("%.8s", v.Status.Checksum)
		row := metav1.TableRow{Object: runtime.RawExtension{Object: &v}}
		for _, cell := range inventory.CheckpointCells(&v, metatable.ConvertToHumanReadableDateType(v.CreationTimestamp)) {
			row.Cells = append(row.Cells, printable(fmt.Sprint(cell)))
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}
