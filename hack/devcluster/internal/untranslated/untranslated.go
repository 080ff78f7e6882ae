// Package untranslated stops kubectl from loading its translations. Loading them takes a quarter
// of this binary's startup time, and tests start the binary thousands of times. The package has
// only one import so that it is initialized before the kubectl commands that translate their help
// text.
package untranslated

import "k8s.io/kubectl/pkg/util/i18n"

func init() {
	// This fails if the translations are already loaded, which only costs time.
	_ = i18n.SetLoadTranslationsFunc(func() error { return nil })
}
