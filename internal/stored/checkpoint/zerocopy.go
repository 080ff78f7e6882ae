package checkpoint

import "unsafe"

// These conversions avoid copying content, which would add about a fifth to the cost of
// verification. Their results never leave the package: exported functions return either a copy or
// memory that nothing else references.

// unsafeBytes returns text as a byte slice without copying. The caller must not modify it. The
// result is never nil, because nil means unreadable content.
func unsafeBytes(text string) []byte {
	if text == "" {
		return []byte{}
	}
	return unsafe.Slice(unsafe.StringData(text), len(text))
}

// unsafeString returns content as a string without copying.
func unsafeString(content []byte) string {
	return unsafe.String(unsafe.SliceData(content), len(content))
}
