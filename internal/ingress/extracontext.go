package ingress

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

// OptionsFrom decodes and validates the options in a template's extraContext. It rejects unknown fields, because a
// misspelled option would silently change how hosts are served.
func OptionsFrom(context map[string]any) (options Options, err error) {
	raw, err := json.Marshal(context["ingress"])
	if err == nil {
		decoder := json.NewDecoder(bytes.NewReader(raw))
		decoder.DisallowUnknownFields()
		err = decoder.Decode(&options)
	}
	if err == nil {
		err = options.Complete()
	}
	if err != nil {
		return options, err
	}
	options.SetTrustedProxies(trustedProxies(context))
	return options, nil
}

// trustedProxies returns the entries of the Ingress library's setting of that name. The library
// prints them as the lines of a pattern file, which can have comments.
func trustedProxies(context map[string]any) (entries []string) {
	value := context["trustedProxies"]
	list, isList := value.([]any)
	if !isList && value != nil {
		list = []any{value}
	}
	for _, item := range list {
		for line := range strings.Lines(fmt.Sprint(item)) {
			if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
				entries = append(entries, line)
			}
		}
	}
	return entries
}
