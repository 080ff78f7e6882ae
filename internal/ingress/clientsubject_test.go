package ingress

import "testing"

func TestSubjectPattern(t *testing.T) {
	for value, want := range map[string]string{
		`CN=a b`:                    `.*?CN\x3da\x20b`,
		`"CN=(ann|bob)$"`:           `.*?CN\x3d(?:ann|bob)$`,
		`^CN=.*\.org`:               `.*?(?<=^.{16})CN\x3d.{0,}\x2eorg`,
		`CN=a|.`:                    `.*?(?:CN\x3da|.)`,
		`CN=[^,]{1,3}x?`:            `.*?CN\x3d[\xff\x00-\x2b\x2d-\xff]{1,3}(?:x)?`,
		`alice`:                     "",
		`CN=a)|(`:                   "",
		`CN=(a+)+`:                  "",
		`CN=.*a.*b`:                 "",
		`CN=(*ACCEPT)`:              "",
		`CN=é`:                      "",
		`CN=a?a?a?a?a?a?a?a?a?a?a?`: "",
	} {
		if got, err := subjectPattern(value); got != want || (err != nil) != (want == "") {
			t.Errorf("subjectPattern(%q) = %q, %v, want %q", value, got, err, want)
		}
	}
}
