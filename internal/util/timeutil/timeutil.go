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

var inDays = regexp.MustCompile(`[0-9.]+d`)

// ParseDuration is like time.ParseDuration, but also accepts days of 24 hours, as in "7d" or "1d12h".
func ParseDuration(text string) (time.Duration, error) {
	inHours := inDays.ReplaceAllStringFunc(text, func(match string) string {
		days, err := strconv.ParseFloat(match[:len(match)-1], 64)
		if err != nil {
			return match
		}
		return strconv.FormatFloat(24*days, 'f', -1, 64) + "h"
	})

	parsed, err := time.ParseDuration(inHours)
	if err != nil {
		return 0, fmt.Errorf("%q is not a duration such as 90m, 12h or 7d", text)
	}
	return parsed, nil
}
