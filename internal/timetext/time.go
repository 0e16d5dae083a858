package timetext

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

var (
	errTime   = errors.New("use a time like 2026-01-02T15:04:05Z or 2026-01-02 15:04:05+01:00, or Unix seconds, milliseconds, microseconds or nanoseconds")
	errMoment = errors.New("use a duration like 10m or 7d, a date like 2026-01-02, or a time like 2026-01-02T15:04:05Z or 2026-01-02T15:04+01:00")
)

// ParseMoment accepts "now", a duration before now (1h or -1h), or a time as ParseTime does.
func ParseMoment(text string, now time.Time) (t time.Time, assumedUTC bool, err error) {
	if text == "now" {
		return now, false, nil
	}
	if ago, err := ParseDuration(strings.TrimPrefix(text, "-")); err == nil {
		return now.Add(-ago), false, nil
	}
	// A number like 10 or 20260102 is a mistyped duration or date, not a time before 1973.
	if t, ok := parseUnix(text); ok && t.Unix() < 1e8 {
		return time.Time{}, false, errMoment
	}
	if t, assumedUTC, err = ParseTime(text); err != nil {
		return t, false, errMoment
	}
	return t, assumedUTC, nil
}

// CheckCutoff refuses a bare zero as the time before which rows are deleted. ParseMoment reads it
// as a duration, which selects every row, but as a position or a Unix time it would select none.
func CheckCutoff(text string) error {
	if n, err := strconv.Atoi(text); err == nil && n == 0 {
		return errors.New("this could mean now or 1970; use now, a duration with a unit, or a date")
	}
	return nil
}

// ParseTime accepts RFC 3339 and its common variants, HTTP and access log dates, and Unix times.
// assumedUTC reports that the text has no zone. Zone abbreviations other than UTC and GMT are
// ambiguous, so they are accepted only after a numeric offset.
func ParseTime(text string) (t time.Time, assumedUTC bool, err error) {
	text = strings.ToUpper(strings.TrimSpace(text))
	// As Unix seconds, these would all fall in August 1970.
	if len(text) == len("20060102") && isDigits(text) && (text[:2] == "19" || text[:2] == "20") {
		if t, err = time.Parse("20060102", text); err != nil {
			return t, false, errTime
		}
		return t, true, nil
	}
	if t, ok := parseUnix(text); ok {
		return t, false, nil
	}
	if t, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return t, false, nil
	}
	if layout, zone := layoutOf(text); layout != "" {
		if i := strings.IndexByte(zone, '['); i > 0 && strings.HasSuffix(zone, "]") { // +01:00[Europe/Paris]
			text, zone = strings.TrimSuffix(text, zone[i:]), zone[:i]
		}
		if t, err := time.Parse(layout+zoneLayout(zone), text); err == nil {
			return t, zone == "", nil
		}
	}
	for _, layout := range []string{"Mon, 2 Jan 2006 15:04:05 GMT", "Mon, 2 Jan 2006 15:04:05 -0700", "02/Jan/2006:15:04:05 -0700"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, false, nil
		}
	}
	return time.Time{}, false, errTime
}

// layoutOf returns the layout of the year-first date and time that text starts with, and the rest.
func layoutOf(text string) (layout, zone string) {
	switch {
	case len(text) < len(time.DateOnly):
		return "", ""
	case text[8] == 'T':
		return "20060102T150405", strings.TrimLeft(text[9:], "0123456789.,")
	case text[4] == '/':
		layout = "2006/01/02"
	default:
		layout = time.DateOnly
	}
	rest := text[len(layout):]
	if len(rest) < 2 || rest[0] != 'T' && rest[0] != ' ' || !isDigits(rest[1:2]) {
		return layout, rest
	}
	zone = strings.TrimLeft(rest[1:], "0123456789:.,")
	if strings.Count(rest[:len(rest)-len(zone)], ":") == 1 {
		return layout + rest[:1] + "15:04", zone
	}
	return layout + rest[:1] + time.TimeOnly, zone
}

func zoneLayout(zone string) string {
	switch {
	case zone == "" || zone == "UTC" || zone == "GMT":
		return zone
	case zone[0] == ' ':
		return " " + zoneLayout(strings.TrimLeft(zone, " "))
	case strings.Contains(zone, " "):
		return "-0700 MST"
	case strings.Contains(zone, ":"):
		return "Z07:00"
	case len(zone) == len("+01"):
		return "Z07"
	}
	return "Z0700"
}

// parseUnix reads a decimal number without rounding it through a float. Up to 11 digits before
// the point are seconds, up to 14 milliseconds, up to 17 microseconds, and more nanoseconds.
func parseUnix(text string) (time.Time, bool) {
	text, negative := strings.CutPrefix(text, "-")
	text, exponent, scaled := strings.Cut(strings.ToUpper(text), "E")
	whole, fraction, _ := strings.Cut(text, ".")
	if whole == "" || !isDigits(whole) || !isDigits(fraction) {
		return time.Time{}, false
	}
	digits := strings.TrimLeft(whole+fraction, "0")
	width := len(digits) - len(fraction)
	if scaled {
		shift, err := strconv.ParseInt(exponent, 10, 8)
		if err != nil {
			return time.Time{}, false
		}
		width += int(shift)
	}
	switch {
	case width <= 11:
		width += 9
	case width <= 14:
		width += 6
	case width <= 17:
		width += 3
	}
	if width <= 0 {
		return time.Unix(0, 0).UTC(), true
	}
	nanos, err := strconv.ParseInt((digits + strings.Repeat("0", max(width-len(digits), 0)))[:width], 10, 64)
	if negative {
		nanos = -nanos
	}
	return time.Unix(0, nanos).UTC(), err == nil
}

func isDigits(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r < '0' || r > '9' })
}
