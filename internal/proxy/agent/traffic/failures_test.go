package traffic

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func TestFailures(t *testing.T) {
	// BEGAN stands for the time of a line.
	const (
		route     = " BEGAN BEGAN shop_web_80|shop|site|web"
		refused   = "<6>503 SC,a,-/10" + route + "> EREFUSED"
		timeout   = "<6>503 sC,a,-/10" + route + "> -"
		left      = "<4>unanswered CC 1 BEGAN shop_web_80"
		handshake = "<6>503 SC,a,-/3 BEGAN BEGAN shop_web_80.https.verified-1|shop|site|web> SSL_HANDSHAKE"
	)
	// A step is a line, or a number of seconds to wait.
	thrice := func(line string, more ...string) []string {
		return append([]string{line, "2", line, "3", line}, more...)
	}

	for name, tc := range map[string]struct {
		steps []string
		want  string
	}{
		"refused":               {thrice(refused), "TCP"},
		"timeout":               {thrice(timeout), "TCP"},
		"left after a retry":    {thrice(left), "TCP"},
		"line of 0.1.0":         {thrice("<6>503 SC,a,-/10" + route), "TCP"},
		"policy":                {thrice(handshake), "TLS"},
		"cause outlasts aborts": {thrice(handshake, left+".https.verified-1"), "TLS"},
		"just remembered":       {thrice(refused, "59"), "TCP"},
		"own response":          {thrice(refused, "<6>403 PR,<NOSRV>,-/0"+route+"> -"), "TCP"},

		"two requests":           {[]string{refused, "30", refused}, ""},
		"burst":                  {[]string{refused, refused, "4", refused, refused}, ""},
		"long gaps":              {[]string{refused, "60", refused, "60", refused}, ""},
		"response in between":    {[]string{refused, "3", refused, "<6>200 --,a,-/0" + route + "> -", "3", refused}, ""},
		"server error":           {thrice(refused, "<6>500 --,a,-/0"+route+"> -"), ""},
		"replaced response":      {thrice(refused, "<6>500 LH,a,-/0"+route+"> -"), ""},
		"forgotten":              {thrice(refused, "60"), ""},
		"left at once":           {thrice("<4>unanswered CC 0 BEGAN shop_web_80"), ""},
		"left after connecting":  {thrice("<4>unanswered CH 1 BEGAN shop_web_80"), ""},
		"no server":              {thrice("<6>503 SC,<NOSRV>,-/0" + route + "> -"), ""},
		"no endpoints":           {thrice(strings.Replace(refused, "shop_web_80", "shop_idle_80", 1)), ""},
		"client's server name":   {thrice(strings.Replace(handshake, ".verified-1", "", 1)), ""},
		"old worker":             {thrice(strings.Replace(refused, levelInfo, levelNotice, 1)), ""},
		"TLSRoute":               {thrice(strings.Replace(refused, "site", "tlsroute:site", 1)), ""},
		"name that is not valid": {thrice(left + "\\"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := NewMetrics(prometheus.NewRegistry())
				var got string
				for _, step := range tc.steps {
					if seconds, err := strconv.Atoi(step); err == nil {
						time.Sleep(time.Duration(seconds) * time.Second)
					} else {
						m.record(strings.ReplaceAll(step, "BEGAN", fmt.Sprint(time.Now().UnixMilli())))
					}

					got = ""
					for _, b := range m.Failures.List(func(backend string) bool { return backend != "shop_idle_80" }).Backends {
						got += map[bool]string{false: "TCP", true: "TLS"}[b.TLS]
					}
				}

				if got != tc.want {
					t.Errorf("listed as %q, want %q", got, tc.want)
				}
			})
		})
	}
}
