// Package display escapes and formats untrusted text for a terminal.
package display

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
)

// Printable replaces line breaks and terminal control characters with "?". It returns "-" for an
// empty string.
func Printable(cell string) string {
	if cell == "" {
		return "-"
	}
	return strings.Map(func(r rune) rune {
		isLineSeparator := r == 0x2028 || r == 0x2029
		if unicode.IsControl(r) || isLineSeparator {
			return '?'
		}
		return r
	}, cell)
}

// Quoted truncates and quotes a value from the input for use in a message.
func Quoted(text string) string {
	const longest = 256
	return strconv.Quote(text[:min(len(text), longest)])
}

// MarshalPrintable encodes a value as indented JSON that is safe to print.
func MarshalPrintable(value any, indent string) ([]byte, error) {
	raw, err := json.MarshalIndent(value, "", indent)
	if err != nil {
		return nil, fmt.Errorf("encoding a %T: %w", value, err)
	}
	return append(escapeControls(raw), '\n'), nil
}

// PrintJSON prints a value as JSON with the same indentation as kubectl.
func PrintJSON(out io.Writer, value any) error {
	raw, err := MarshalPrintable(value, "    ")
	if err != nil {
		return err
	}
	_, err = out.Write(raw)
	return err
}

// escapeControls escapes the control characters that JSON allows unescaped. They come from
// untrusted input, are invalid in YAML, and are interpreted by terminals.
func escapeControls(raw []byte) []byte {
	var out bytes.Buffer
	for _, r := range string(raw) {
		isControl := r >= 0x7f && r < 0xa0                      // DEL and the C1 control characters
		isReserved := r == 0xfeff || r == 0xfffe || r == 0xffff // the byte order mark and two noncharacters
		if isControl || isReserved {
			fmt.Fprintf(&out, "\\u%04x", r)
			continue
		}

		out.WriteRune(r)
	}
	return out.Bytes()
}
