package timetext

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// ErrRange marks text that has a valid form but an impossible value, such as 999y or 30 February.
var ErrRange = errors.New("out of range")

var (
	errDuration     = errors.New("use a duration like 30s, 10m, 12h, 7d, 2w or 1y, of at most 292y")
	errLongDuration = fmt.Errorf("the duration is %w; use at most 292y", ErrRange)
)

// ParseDuration accepts the non-negative durations of time.ParseDuration, optionally preceded by
// years (365 days), weeks and days (24 hours), as in 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	var total time.Duration
	for {
		part, factor := text, time.Duration(1)
		if i := strings.IndexAny(text, "ywd"); i > 0 && strings.Trim(text[:i], "0123456789.") == "" {
			part, factor, text = text[:i]+"h", hoursIn(text[i]), text[i+1:]
		} else {
			text = ""
		}
		d, err := time.ParseDuration(part)
		switch {
		case err != nil && !hasDurationSyntax(part), d < 0:
			return 0, errDuration
		case err != nil, d > (math.MaxInt64-total)/factor:
			return 0, errLongDuration
		}
		if total += d * factor; text == "" {
			return total, nil
		}
	}
}

// hasDurationSyntax identifies an overflow, which time.ParseDuration reports like a syntax error.
func hasDurationSyntax(text string) bool {
	zeroed := strings.Map(func(r rune) rune {
		if '0' <= r && r <= '9' {
			return '0'
		}
		return r
	}, text)
	_, err := time.ParseDuration(zeroed)
	return err == nil && !strings.HasSuffix(zeroed, "0") // only zero is valid without a unit
}

func hoursIn(unit byte) time.Duration {
	switch unit {
	case 'y':
		return 365 * 24
	case 'w':
		return 7 * 24
	}
	return 24
}

// FormatDuration is the inverse of ParseDuration. It uses days and omits trailing zero units.
func FormatDuration(d time.Duration) string {
	days := ""
	if d >= day {
		days = strconv.FormatInt(int64(d/day), 10) + "d"
		if d %= day; d == 0 {
			return days
		}
	}
	return days + strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}

// Duration is a command-line flag parsed by ParseDuration.
type Duration time.Duration

// Set implements pflag.Value.
func (d *Duration) Set(text string) error {
	parsed, err := ParseDuration(text)
	if err == nil {
		*d = Duration(parsed)
	}
	return err
}

// String returns "0" for zero, which help omits as a default.
func (d *Duration) String() string {
	if *d == 0 {
		return "0"
	}
	return FormatDuration(time.Duration(*d))
}

// Type names the value in help. It is not "duration", whose flags have no unit above hours.
func (d *Duration) Type() string { return "period" }
