package precheck

import (
	"fmt"
	"time"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/routes/standin"
)

// addStandIns adds every Service, Secret and ConfigMap that the Ingress or the settings name.
//
// The Secrets without passwords share one certificate, because making one for each would be most of the work of a check.
// It covers no host, so isWorthWarning ignores the problems of certificates.
func addStandIns(in *routes.Input, ingress *parse.Declaration, options *parse.Options) error {
	in.Now = time.Unix(0, 0) // any time will do, because only the stand-ins depend on it

	uses := map[model.Object][]routes.Dependency{}
	hasPasswords := map[model.Object]bool{}
	for _, d := range append(routes.Dependencies(nil, options), routes.DependenciesOf(ingress, options)...) {
		d.Hosts = nil
		d.UnlistedHosts = nil
		uses[d.Object] = append(uses[d.Object], d)
		hasPasswords[d.Object] = hasPasswords[d.Object] || d.PasswordFormat != ""
	}

	var certificate *secrets.Secret
	for name, all := range uses {
		if name.Kind == "Service" {
			in.Services = append(in.Services, standin.Service(all))
			continue
		}
		if name.Kind == "ConfigMap" {
			configMap, err := standin.ConfigMap(all, in.Now)
			if err != nil {
				return fmt.Errorf("creating a stand-in for a ConfigMap: %w", err)
			}

			in.Secrets = append(in.Secrets, secrets.FromConfigMap(name.Namespace, name.Name, "", configMap.Data))
			continue
		}
		if certificate != nil && !hasPasswords[name] {
			renamed := *certificate
			renamed.Object = name
			in.Secrets = append(in.Secrets, &renamed)
			continue
		}

		secret, err := standin.Secret(all, in.Now)
		if err != nil {
			return fmt.Errorf("creating a stand-in for a Secret: %w", err)
		}

		parsed := secrets.Parse(secret)
		in.Secrets = append(in.Secrets, parsed)
		if !hasPasswords[name] {
			certificate = parsed
		}
	}
	return nil
}
