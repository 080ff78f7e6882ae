// Package untranslated keeps kubectl from loading its translations, which takes a
// quarter of each start of this binary; tests start it thousands of times. It has no other
// import, so that it is initialized before the commands that ask for their help texts.
package untranslated

import "k8s.io/kubectl/pkg/util/i18n"

func init() {
	// It fails if they are loaded already, which only costs time.
	_ = i18n.SetLoadTranslationsFunc(func() error { return nil })
}
