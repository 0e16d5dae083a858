package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/base/timetext"
)

// moment parses a flag that takes a time or a duration before now. Empty text is the zero time.
func (a *app) moment(flag, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	// The first release accepted 0 and +1h for --since.
	if err := timetext.CheckCutoff(text); err != nil && flag != "--since" {
		return time.Time{}, usage("%s %q: %w", flag, text, err)
	}
	t, assumedUTC, err := timetext.ParseMoment(text, time.Now())
	if err != nil {
		return t, usage("%s %q: %w", flag, text, err)
	}
	if assumedUTC {
		fmt.Fprintf(a.err, "strandline: %s %q has no time zone and is taken as UTC\n", flag, text)
	}
	return t, nil
}

// spell writes a duration in words, such as "1 day 12 hours".
func spell(d time.Duration) string {
	var words []string
	unit := func(size time.Duration, name string) {
		if d >= size {
			words, d = append(words, countOf(d/size, name)), d%size
		}
	}
	unit(365*24*time.Hour, "year")
	unit(24*time.Hour, "day")
	unit(time.Hour, "hour")
	unit(time.Minute, "minute")
	unit(time.Second, "second")
	unit(time.Millisecond, "millisecond")
	unit(time.Nanosecond, "nanosecond")
	return cmp.Or(strings.Join(words, " "), "0 seconds")
}
