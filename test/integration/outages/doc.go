// Package outages checks that a bad template, object or HTTP resource never takes down what is
// being served. Run it with "make outages".
//
// The scenarios run one after another on one cluster, with the shipped intervals, while an
// endpoint changes every 2 s. Clients send requests through every Ready proxy the whole time. A
// scenario fails if one of these requests fails, or if a change does not reach every proxy. Each
// scenario ends with a repair. After the repair, traffic, the template's conditions and the metrics
// that the alerts read must return to normal without a restart, and the aggregated API must show
// the fleet as recoverable while the endpoint keeps changing.
//
// Before every repair, an application moves to a new endpoint and its old ones stop. Every proxy must
// follow within 15 s. Endpoints stand still only while a scenario stops every sender or kube-apiserver.
//
// A user with only the viewer role reads the DeploymentIntent throughout. It must not be Ready while no
// proxy is, or while responses show that a new route has been withheld for 90 s. It must have
// the scenario's verdict before the repair, and be Ready after it.
//
// One pod plays all applications. Each of its ports is an endpoint, and responds with its port
// number. A response from an endpoint that should have stopped counts as a failed request, because
// in a real cluster its address is dead or belongs to another tenant.
//
// To add a scenario, write a function in scenarios_test.go and add it to the table there, with its level.
//
// By default, the tests start a development cluster and run inside its network. With
// "make outages CONTEXT=name", they use the demo that "make demo CONTEXT=name" installed, and reach
// the proxies through kubectl port-forward. They modify the demo's template and restore it at the
// end.
//
// "make e2e" installs the chart in a cluster with real kubelets. It runs the same scenarios there,
// and those in e2e_test.go: upgrades, restarts, and drained, rebooted or lost nodes.
//
// The flag -mode selects a longer test instead of the outages, as in "make outages MODE=healthy-churn":
//
//	recovery-churn   measures how often the fleet is recoverable while endpoints change, and kills its leader repeatedly
//	healthy-churn    checks that Serving is never False during routine operations
//	healthy-apps     checks that no healthy application is reported as unreachable
//	bystander        checks that a busy tenant does not harm another
//	library-upgrade  upgrades with Helm to harmless and harmful builds of the controller
//
// "make test-upgrade", "make e2e" and "make e2e-upgrade" prepare and select the modes upgrade, e2e and e2e-upgrade.
package outages
