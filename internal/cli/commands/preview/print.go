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

	var text strings.Builder
	for _, i := range r.Ingresses {
		fmt.Fprintf(&text, "%-8s %s\n", i.Verdict, display.Printable(i.Namespace+"/"+i.Name))
		printFindings(&text, "         ", i.scope(), i.Findings)
		if len(i.Assumed) > 0 {
			fmt.Fprintf(&text, "         not checked: %s\n", display.Printable(strings.Join(i.Assumed, ", ")))
		}
	}

	if len(r.Controller) > 0 {
		text.WriteString("\nFor the whole fleet:\n")
		printFindings(&text, "  ", "", r.Controller)
	}
	if len(r.NotCarriedOver) > 0 {
		fmt.Fprintf(&text, "\nOther keys of the ConfigMap are not carried over. Most only tune nginx: %s\n", display.Printable(strings.Join(r.NotCarriedOver, ", ")))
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
	for _, omission := range r.Omissions {
		lines = append(lines, "# "+display.Printable(omission))
	}

	if len(r.NotCarriedOver) > 0 {
		lines = append(lines, "# Not carried over, mostly tuning: "+display.Printable(strings.Join(r.NotCarriedOver, ", ")))
	}

	for _, subject := range r.NotChecked {
		lines = append(lines, "# Not checked: "+display.Printable(subject))
	}

	_, err = fmt.Fprintf(out, "%s\n%s", strings.Join(lines, "\n"), values)
	return err
}

func printFindings(text *strings.Builder, indent, scope string, findings []Finding) {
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
			fmt.Fprintf(text, "%s  fix: %s\n", indent, display.Printable(f.Fix))
		}
	}
}
