package main

import (
	"fmt"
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
