package display

import (
	"bytes"
	"fmt"
	"io"
	"reflect"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/printers"
	"sigs.k8s.io/yaml"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// PrintViews prints views in the format "json", "yaml" or "name", as kubectl does. It sets their kinds.
func PrintViews(out io.Writer, objects []runtime.Object, format string) error {
	list := &corev1.List{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "List"}, Items: []runtime.RawExtension{}}
	for _, o := range objects {
		o.GetObjectKind().SetGroupVersionKind(views.SchemeGroupVersion.WithKind(reflect.TypeOf(o).Elem().Name()))
		list.Items = append(list.Items, runtime.RawExtension{Object: o})
	}

	switch format {
	case "json":
		return PrintJSON(out, list)
	case "name":
		for _, o := range objects {
			if err := (&printers.NamePrinter{}).PrintObj(o, out); err != nil {
				return err
			}
		}
		return nil
	}

	raw, err := MarshalPrintable(list, "")
	if err != nil {
		return err
	}
	if raw, err = yaml.JSONToYAML(raw); err != nil {
		return err
	}

	_, err = out.Write(raw)
	return err
}

// TableFormats are the output formats of PrintTable.
var TableFormats = []string{"table", "wide", "json", "yaml", "name"}

// IsTable reports whether a format shows the cells of a table, as opposed to its objects.
func IsTable(format string) bool { return format == "table" || format == "wide" }

// PrintTable prints the cells or the objects of a table, as kubectl does. It modifies the table.
func PrintTable(out io.Writer, table *metav1.Table, format string, withNamespace bool) error {
	var objects []runtime.Object
	for _, row := range table.Rows {
		objects = append(objects, row.Object.Object)
		for i, cell := range row.Cells {
			if cell != "" {
				row.Cells[i] = Printable(fmt.Sprint(cell))
			}
		}
	}

	if !IsTable(format) {
		return PrintViews(out, objects, format)
	}

	var text bytes.Buffer // the table printer ignores write errors, so buffer its output
	printer := printers.NewTablePrinter(printers.PrintOptions{WithNamespace: withNamespace, Wide: format == "wide"})
	if err := printer.PrintObj(table, &text); err != nil {
		return err
	}

	_, err := text.WriteTo(out)
	return err
}
