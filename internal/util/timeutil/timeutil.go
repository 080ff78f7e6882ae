// Package timeutil compares times, and parses durations.
package timeutil

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// Latest returns the latest of one or more times.
func Latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// daysPattern matches a number of days, such as the "1.5d" in "1.5d30m".
var daysPattern = regexp.MustCompile(`[0-9.]+d`)

// ParseDuration is like time.ParseDuration, but also accepts days of 24 hours, as in "7d" or "1d12h".
func ParseDuration(text string) (time.Duration, error) {
	// time.ParseDuration has no unit for days, but adds up repeated units. So "1d12h" is rewritten to "24h12h".
	textWithHours := daysPattern.ReplaceAllStringFunc(text, func(match string) string {
		days, err := strconv.ParseFloat(match[:len(match)-1], 64)
		if err != nil {
			return match // time.ParseDuration rejects it below
		}
		return strconv.FormatFloat(24*days, 'f', -1, 64) + "h"
	})

	parsed, err := time.ParseDuration(textWithHours)
	if err != nil {
		return 0, fmt.Errorf("%q is not a duration such as 90m, 12h or 7d", text)
	}
	return parsed, nil
}
