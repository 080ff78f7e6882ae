package parse

import (
	"regexp"
	"strconv"
	"time"
)

const (
	nginxDay  = 24 * time.Hour
	nginxYear = 365 * nginxDay
	// maxNginxTime keeps a time within a time.Duration.
	maxNginxTime = 200 * nginxYear
)

// nginxTime has a group for each of nginxTimeUnits. As in nginx, larger units come first, and a bare number means seconds.
var (
	nginxTime      = regexp.MustCompile(`^(?:(\d+)y *)?(?:(\d+)M *)?(?:(\d+)w *)?(?:(\d+)d *)?(?:(\d+)h *)?(?:(\d+)m *)?(?:(\d+)s *)?(?:(\d+)ms *)?(\d+)?$`)
	nginxTimeUnits = []time.Duration{nginxYear, 30 * nginxDay, 7 * nginxDay, nginxDay, time.Hour, time.Minute, time.Second, time.Millisecond, time.Second}
)

// parseNginxTime parses a time such as "90", "1h30m" or "7d". It caps the result at maxNginxTime.
func parseNginxTime(text string) (total time.Duration, ok bool) {
	groups := nginxTime.FindStringSubmatch(text)
	if text == "" || groups == nil {
		return 0, false
	}

	for at, unit := range nginxTimeUnits {
		// The result is zero for an absent unit, and the largest number after an overflow.
		count, _ := strconv.ParseInt(groups[at+1], 10, 64)
		if count > int64((maxNginxTime-total)/unit) {
			return maxNginxTime, true
		}
		total += time.Duration(count) * unit
	}
	return total, true
}
