package rows

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// flagValues has the annotation's value that sets a flag. Other flags are shown as "on".
var flagValues = map[string]string{
	"auth-any": "any", "auth-cookies": "true", "https-only": "true", "allow-http": "false", "add-www": "true", "remove-www": "true",
	"stream-body": "off", "cors": "true", "affinity": "cookie", unloggedFlag: "false",
}

// describeSize turns a number of bytes into the form of proxy-body-size, such as 50m.
func describeSize(stored string) string {
	size, err := strconv.ParseUint(stored, 10, 64)
	if err != nil || size == 0 {
		return stored
	}

	unit := ""
	for _, larger := range []string{"k", "m", "g"} {
		if size%1024 != 0 {
			break
		}

		size /= 1024
		unit = larger
	}
	return fmt.Sprint(size, unit)
}

// describeTimeout turns milliseconds into the seconds of an annotation, or the duration of an HTTPRoute.
func (r *DescribedRoute) describeTimeout(stored string) string {
	timeout, err := time.ParseDuration(stored + "ms")
	if err != nil || timeout%time.Second != 0 {
		return stored + "ms"
	}

	seconds := fmt.Sprint(int64(timeout.Seconds()))
	if _, isOfGatewayAPI := model.GatewayKind(r.Object.Kind); isOfGatewayAPI {
		return seconds + "s"
	}
	return seconds
}

// addLimits adds a setting for each annotation in a row of addRateLimits. It returns false if the row is malformed.
func (r *DescribedRoute) addLimits(stored string) bool {
	var perSecond, perMinute struct{ cost, limit, level int64 }
	var connections int64
	_, err := fmt.Sscanf(stored, "%d:%d:%d:%d:%d:%d:%d",
		&perSecond.cost, &perSecond.limit, &perSecond.level, &perMinute.cost, &perMinute.limit, &perMinute.level, &connections)
	if err != nil {
		return false
	}

	addUnless := func(name string, value, unset int64) {
		if value != unset {
			r.Settings.Add(name, fmt.Sprint(value), "")
		}
	}
	addUnless("limit-rps", perSecond.limit, 0)
	addUnless("limit-rpm", perMinute.limit, 0)
	addUnless("limit-connections", connections, model.MaxRateLimit)

	bucket := perSecond
	if bucket.limit == 0 {
		bucket = perMinute
	}
	if unit := bucket.cost * bucket.limit; unit > 0 {
		addUnless("limit-burst-multiplier", bucket.level/unit, model.DefaultBurstMultiplier)
	}
	return true
}

// addCORS adds a setting for each annotation in a row of settings.addCORS. It returns false if the row is malformed.
func (r *DescribedRoute) addCORS(stored string) bool {
	names := []string{"cors-allow-credentials", "cors-allow-methods", "cors-allow-headers", "cors-expose-headers", "cors-max-age"}
	origins, rest, _ := strings.Cut(stored, "|")
	values := strings.Split(rest, "|")
	if len(values) != len(names) {
		return false
	}

	if origins == "any" {
		r.Settings.Add(userName("origin"), "*", "")
	}

	for i, value := range values {
		if value != "" {
			r.Settings.Add(names[i], value, "")
		}
	}
	return true
}
