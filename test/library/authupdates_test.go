package library

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestIngressLibrary_AuthenticationChangesFailNoRequest(t *testing.T) {
	effort.SkipIfShort(t)
	app := strings.Replace(startApp(t, respondOK), "shop.example", "unused.example", 1)
	login := loginYAML("shop", startLogin(t, respondOK))
	app += login + strings.ReplaceAll(login, "login", "sso")
	states := []string{
		annotatedYAML("/", "auth-type: basic", "auth-secret: users"),
		annotatedYAML("/", "auth-type: basic", "auth-secret: staff"),
		annotatedYAML("/", "auth-url: 'http://login/'"),
		annotatedYAML("/", "auth-url: 'http://sso/'"),
	}

	p := startAuthPod(t)
	deploy := func(state string) bool {
		return p.deploy(app+state, passwordSecret("users", "auth", "ann:"+apr1Hash), passwordSecret("staff", "auth", "ann:"+apr1Hash))
	}
	deploy(states[len(states)-1])

	for _, reloads := range []bool{false, true} {
		stop := keepRequesting(t, fmt.Sprint("127.0.0.1:", p.port), 3, withPassword("ann:secret")...)
		for _, state := range states {
			if reloads {
				p.generation++
			}
			if got := deploy(state); got != reloads {
				t.Errorf("reloaded = %t, want %t", got, reloads)
			}
		}

		if statuses := stop(1); len(statuses) != 1 || statuses[http.StatusOK] == 0 {
			t.Errorf("with reloads %t: statuses = %v, want only 200", reloads, statuses)
		}
	}
}
