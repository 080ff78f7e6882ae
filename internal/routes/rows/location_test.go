package rows

import "testing"

func TestDescribeLocation(t *testing.T) {
	for encoded, want := range map[string]string{
		"301|https://||+/new":       "301 https://$host/new",
		"308|https://||+||+":        "308 https://$host$request_uri",
		"302|/login?token=a|||||+b": "302 /login",
		"302|||||||||+":             "302 |+",
	} {
		if got := describeLocation(encoded); got != want {
			t.Errorf("%q: got %q, want %q", encoded, got, want)
		}
	}
}
