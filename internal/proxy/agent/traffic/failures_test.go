package traffic

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/podcheck"
	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
)

func TestFailures(t *testing.T) {
	// BEGAN stands for the time of a line.
	const (
		route     = " BEGAN BEGAN shop_web_80|shop|site|web"
		refused   = "<6>503 SC,a,-/10" + route + "> EREFUSED"
		timeout   = "<6>503 sC,a,-/10" + route + "> -"
		left      = "<4>unanswered CC 1 BEGAN shop_web_80"
		handshake = "<6>503 SC,a,-/3 BEGAN BEGAN shop_web_80.https.verified-1|shop|site|web> SSL_HANDSHAKE"
		reset     = "<6>502 SH,a,-/0" + route + ">-> ECONNRESET"
		crashed   = "<6>500 --,a,-/0" + route + ">-> -"
		ok        = "<6>200 --,a,-/0" + route + ">-> -"
		authDown  = "<6>500 PR,<NOSRV>,-/0" + route + ">unreachable> -"
	)
	// A step is a line, a number of seconds to wait, a key of results with which the suspects are checked, or a change of pods.
	results := map[string]podcheck.Result{
		"passes": podcheck.NoFault, "resets": podcheck.Resets, "silent": podcheck.Silent, "wrong protocol": podcheck.WrongProtocol,
	}
	first, second, third := netip.MustParseAddrPort("127.0.0.1:1"), netip.MustParseAddrPort("127.0.0.1:2"), netip.MustParseAddrPort("127.0.0.1:3")
	podChanges := map[string][]netip.AddrPort{"add pod": {first, second, third}, "remove pod": {second}}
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
		"removed pod":           {thrice(refused, "remove pod"), "TCP"},

		"reset":                          {thrice(reset, "resets"), "resets"},
		"reset, with clients that leave": {thrice("<4>unanswered CH 0 BEGAN shop_web_80", "resets"), "resets"},
		"invalid response":               {thrice("<6>502 PH,a,-/0"+route+">-> -", "wrong protocol"), "wrong protocol"},
		"plain HTTP to a port for HTTPS": {thrice("<6>400 --,a,-/0"+route+">-> -", "wrong protocol"), "wrong protocol"},
		"repaired without a request":     {thrice(reset, "resets", "5", "passes"), "failing"},
		"check is not due":               {thrice(reset, "resets", "4", "passes"), "resets"},
		"response after a check":         {thrice(reset, "resets", ok), ""},
		"new pod after a check":          {thrice(reset, "resets", "add pod"), ""},
		"check expires":                  {thrice(reset, "resets", "60"), ""},
		"too few resets for a check":     {[]string{reset, "5", reset, "resets"}, ""},

		"visitor causes resets":         {thrice(reset, "passes"), "failing"},
		"visitor leaves during retries": {[]string{left, reset, "3", left, reset, "3", left, "passes"}, ""},
		"visitor sends bad requests":    {thrice("<6>400 --,a,-/0"+route+">-> -", "passes"), ""},
		"server errors":                 {thrice(crashed), "failing"},
		"replaced server errors":        {thrice("<6>503 LH,a,-/0" + route + ">-> -"), "failing"},
		"response timeouts":             {thrice("<6>504 sH,a,-/0"+route+">-> -", "passes"), "failing"},
		"frozen pod":                    {thrice("<4>unanswered CH 0 BEGAN shop_web_80", "silent"), "failing"},
		"client's server name":          {thrice(strings.Replace(handshake, ".verified-1", "", 1), "passes"), "failing"},
		"some server errors":            {[]string{crashed, "3", crashed, ok, "3", crashed}, ""},
		"404 ends errors":               {thrice(crashed, "<6>404 --,a,-/0"+route+">-> -"), ""},
		"shed":                          {thrice("<6>503 LR,<NOSRV>,shed/0" + route + ">-> -"), ""},

		"auth-url is down":                 {thrice(authDown), "auth TCP"},
		"auth-url fails":                   {thrice(strings.Replace(authDown, "unreachable", "failed", 1)), "auth failing"},
		"auth-url denies":                  {thrice(authDown, "<6>401 LR,<NOSRV>,-/0"+route+">answered> -"), ""},
		"another Ingress's auth-url works": {thrice(authDown, "<6>200 --,a,-/0 BEGAN BEGAN shop_web_80|shop|other|web|shop/other>answered> -"), "auth TCP"},
		"auth-url is forgotten":            {thrice(authDown, "60"), ""},

		"two requests":           {[]string{refused, "30", refused}, ""},
		"burst":                  {[]string{refused, refused, "4", refused, refused}, ""},
		"long gaps":              {[]string{refused, "60", refused, "60", refused}, ""},
		"response in between":    {[]string{refused, "3", refused, "<6>200 --,a,-/0" + route + "> -", "3", refused}, ""},
		"server error":           {thrice(refused, crashed), "failing"},
		"replaced response":      {thrice(refused, "<6>404 LH,a,-/0"+route+"> -"), ""},
		"forgotten":              {thrice(refused, "60"), ""},
		"left at once":           {thrice("<4>unanswered CC 0 BEGAN shop_web_80"), ""},
		"left after connecting":  {thrice("<4>unanswered CH 1 BEGAN shop_web_80"), ""},
		"no server":              {thrice("<6>503 SC,<NOSRV>,-/0" + route + "> -"), "failing"},
		"new pod":                {thrice(refused, "add pod"), ""},
		"no endpoints":           {thrice(strings.Replace(refused, "shop_web_80", "shop_idle_80", 1)), ""},
		"old worker":             {thrice(strings.Replace(refused, levelInfo, levelNotice, 1)), ""},
		"TLSRoute":               {thrice(strings.Replace(refused, "site", "tlsroute:site", 1)), ""},
		"name that is not valid": {thrice(left + "\\"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := NewMetrics(prometheus.NewRegistry())
				pods := []netip.AddrPort{first, second}
				var got string
				for _, step := range tc.steps {
					if seconds, err := strconv.Atoi(step); err == nil {
						time.Sleep(time.Duration(seconds) * time.Second)
					} else if result, isCheck := results[step]; isCheck {
						for _, suspect := range m.Failures.Suspects(1) {
							m.Failures.NoteCheck(suspect, result)
						}
					} else if podChanges[step] != nil {
						pods = podChanges[step]
					} else {
						m.record(strings.ReplaceAll(step, "BEGAN", fmt.Sprint(time.Now().UnixMilli())))
					}

					got = describeLists(m.Failures.List(func(backend string) []netip.AddrPort {
						if !strings.HasPrefix(backend, "shop_web_80") {
							return nil
						}
						return pods
					}))
				}

				if got != tc.want {
					t.Errorf("listed as %q, want %q", got, tc.want)
				}
			})
		})
	}
}

func describeLists(unreached, failing unreachable.List) (text string) {
	prefixOf := func(b unreachable.Backend) string {
		if strings.Contains(b.Name, "auth-url") {
			return "auth "
		}
		return ""
	}

	for _, b := range unreached.Backends {
		text += prefixOf(b)
		switch {
		case b.TLS:
			text += "TLS"
		case b.Resets:
			text += "resets"
		case b.WrongProtocol:
			text += "wrong protocol"
		default:
			text += "TCP"
		}
	}

	for _, b := range failing.Backends {
		text += prefixOf(b) + "failing"
	}
	return text
}

func TestSuspects_OneNamespaceLeavesRoomForAnother(t *testing.T) {
	var f Failures
	backends := []string{"zoo_web_80"}
	for i := range 100 {
		backends = append(backends, fmt.Sprint("greedy_web_", i))
	}

	for _, backend := range backends {
		for i := range minFailures {
			f.observe(attempt{backend: backend, began: time.Now().Add(time.Duration(i) * minFailureSpread), state: "SH"})
		}
	}

	if got := f.Suspects(2); len(got) != 2 || !slices.Contains(got, "zoo_web_80") {
		t.Errorf("Suspects(2) = %v, want one of each namespace", got)
	}
}
