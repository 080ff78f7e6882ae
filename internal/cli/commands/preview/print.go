package preview

import (
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/cli/display"
)

// Print prints a preview as text, unless format is "json" or "values".
func Print(out io.Writer, r *MigrationReport, format string) error {
	if format == "json" {
		return display.PrintJSON(out, r)
	}
	if format == "values" {
		return printValues(out, r)
	}

	advice := newAdviceIndex()
	for _, f := range r.Controller {
		advice.count(f.Fix)
	}

	for _, i := range r.Ingresses {
		for _, f := range i.Findings {
			advice.count(f.Fix)
		}
	}

	var text strings.Builder
	for _, i := range r.Ingresses {
		fmt.Fprintf(&text, "%-8s %s\n", i.Verdict, display.Printable(i.Namespace+"/"+i.Name))
		printFindings(&text, "         ", i.scope(), i.Findings, advice)
		if len(i.Assumed) > 0 {
			fmt.Fprintf(&text, "         not checked: %s\n", display.Printable(strings.Join(i.Assumed, ", ")))
		}
	}

	if len(r.Controller) > 0 {
		text.WriteString("\nFor the whole fleet:\n")
		printFindings(&text, "  ", "", r.Controller, advice)
	}
	if len(r.NotCarriedOver) > 0 {
		fmt.Fprintf(&text, "\nOther keys of the ConfigMap only tune nginx, and are not carried over: %s\n", display.Printable(strings.Join(r.NotCarriedOver, ", ")))
	}
	if len(r.NotChecked) > 0 {
		text.WriteString("\nNot checked:\n")
	}

	for _, subject := range r.NotChecked {
		fmt.Fprintf(&text, "  - %s\n", display.Printable(subject))
	}

	differences := slices.DeleteFunc(slices.Clone(r.Controller), func(f Finding) bool { return f.Verdict == Works })
	if len(differences) > 0 || r.Summary[Differs] > 0 {
		text.WriteString("\nIf a difference remains after its fix, or does no harm, pass the name in its brackets to --accept.\n")
	}

	if !reflect.ValueOf(*r.SuggestedSettings).IsZero() {
		values, err := (&MigrationReport{Values: r.SuggestedSettings}).chartValues()
		if err != nil {
			return fmt.Errorf("encoding the suggested values: %w", err)
		}

		fmt.Fprintf(&text, "\nThese chart values would admit more. Most extend what tenants may do, so review them before you add them to --values:\n\n%s", values)
	}

	if len(differences) > 0 {
		fmt.Fprintf(&text, "\nDifferences for the whole fleet: %d (they also affect the Ingresses that work)", len(differences))
	}

	fmt.Fprintf(&text, "\nIngresses of class %s: %d (works: %d, differs: %d, refused: %d)\n",
		display.Printable(r.Class), len(r.Ingresses), r.Summary[Works], r.Summary[Differs], r.Summary[Refused])
	_, err := io.WriteString(out, text.String())
	return err
}

func printValues(out io.Writer, r *MigrationReport) error {
	values, err := r.chartValues()
	if err != nil {
		return fmt.Errorf("encoding the values: %w", err)
	}

	lines := []string{"# Review these values, because some extend what tenants may do. Then repeat the preview with --values."}
	advice := newAdviceIndex()
	for _, o := range r.Omissions {
		advice.count(o.Fix)
	}

	for _, o := range r.Omissions {
		if o.Fix != "" {
			o.Text += "; " + advice.format(o.Fix)
		}

		lines = append(lines, "# "+display.Printable(o.Text))
	}

	if len(r.NotCarriedOver) > 0 {
		lines = append(lines, "# Not carried over, only tuning: "+display.Printable(strings.Join(r.NotCarriedOver, ", ")))
	}

	for _, subject := range r.NotChecked {
		lines = append(lines, "# Not checked: "+display.Printable(subject))
	}

	_, err = fmt.Fprintf(out, "%s\n%s", strings.Join(lines, "\n"), values)
	return err
}

func printFindings(text *strings.Builder, indent, scope string, findings []Finding, advice *adviceIndex) {
	for _, f := range findings {
		line := f.Reason + ": " + f.Message
		switch {
		case f.Accepted:
			line = "note: " + f.Message + " (accepted)"
		case f.Verdict == Works:
			line = "note: " + f.Message
		case f.Verdict == Differs:
			line += " [" + scope + f.Subject + "]"
		}

		fmt.Fprintf(text, "%s%s\n", indent, display.Printable(line))
		if f.Fix != "" {
			fmt.Fprintf(text, "%s  %s\n", indent, display.Printable(advice.format(f.Fix)))
		}
	}
}

// adviceIndex numbers the fixes that several findings share, so that each is printed once.
type adviceIndex struct{ uses, numbers map[string]int }

func newAdviceIndex() *adviceIndex {
	return &adviceIndex{uses: map[string]int{}, numbers: map[string]int{}}
}

// count must be called for all fixes before the first is formatted.
func (a *adviceIndex) count(fix string) { a.uses[fix]++ }

// format returns a fix with its label, or a reference to it if it was formatted before.
func (a *adviceIndex) format(fix string) string {
	if a.uses[fix] == 1 {
		return "fix: " + fix
	}
	if number := a.numbers[fix]; number > 0 {
		return fmt.Sprintf("see fix %d", number)
	}

	number := len(a.numbers) + 1
	a.numbers[fix] = number
	return fmt.Sprintf("fix %d: %s", number, fix)
}
