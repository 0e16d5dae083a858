package timetext

import (
	"errors"
	"fmt"
	"regexp"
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
	} else if errors.Is(err, ErrRange) {
		return time.Time{}, false, err
	}
	// A number like 10 or 202601021504 is a mistyped duration or date, not a time in the 1970s.
	if t, ok := parseUnix(text); ok && t.Unix() < 1e8 || compactLayout(text) != "" {
		return time.Time{}, false, errMoment
	}
	if t, assumedUTC, err = ParseTime(text); errors.Is(err, errTime) {
		err = errMoment
	}
	return t, assumedUTC, err
}

// CheckCutoff refuses the ambiguous forms that ParseMoment accepts for the sake of --since: a bare
// zero, which it reads as now, and a duration with a plus sign, which it reads as the past.
func CheckCutoff(text string) error {
	if n, err := strconv.Atoi(text); err == nil && n == 0 {
		return errors.New("this could mean now or 1970; use now, a duration with a unit, or a date")
	}
	if strings.HasPrefix(strings.TrimPrefix(text, "-"), "+") {
		return errors.New("a duration counts back from now; omit the +, or use a date or time for the future")
	}
	return nil
}

// ParseTime accepts RFC 3339 and its common variants, HTTP and access log dates, and Unix times.
// assumedUTC reports that the text has no zone. Zone abbreviations other than UTC and GMT are
// ambiguous, so they are accepted only after a numeric offset. A leap second is read as the second
// that follows it, as in Unix time.
func ParseTime(text string) (t time.Time, assumedUTC bool, err error) {
	text = strings.ToUpper(strings.TrimSpace(text))
	if t, assumedUTC, err = parseTime(text); !errors.Is(err, ErrRange) {
		return t, assumedUTC, err
	}
	before, assumedUTC, leapErr := parseTime(secondSixty.ReplaceAllString(text, "${1}59${2}"))
	if leapErr != nil || before.UTC().Format(time.TimeOnly) != "23:59:59" {
		return time.Time{}, false, err
	}
	return before.Add(time.Second), assumedUTC, nil
}

// secondSixty matches a time of day whose seconds are 60.
var secondSixty = regexp.MustCompile(`(\d:\d\d:|T\d{4}|^\d{12})60($|[^:\d])`)

// compactLayout returns the layout of a date from 1900 to 2099 that is written without separators,
// or "". As Unix times, such numbers would fall in 1970, in 1976 or after 2500.
func compactLayout(text string) string {
	const layout = "20060102150405"
	if n := len(text); (n == 8 || n == 12 || n == 14) && isDigits(text) && (text[:2] == "19" || text[:2] == "20") {
		return layout[:n]
	}
	return ""
}

// explain converts an error of time.Parse to a range error or a syntax error.
func explain(err error) error {
	var parse *time.ParseError
	if errors.As(err, &parse) {
		if field, ok := strings.CutSuffix(parse.Message, " out of range"); ok {
			return fmt.Errorf("the %s is %w; use a date and time that exist", strings.TrimPrefix(field, ": "), ErrRange)
		}
	}
	return errTime
}

func parseTime(text string) (t time.Time, assumedUTC bool, err error) {
	if layout := compactLayout(text); layout != "" {
		if t, err = time.Parse(layout, text); err != nil {
			return t, false, explain(err)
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
		if t, err = time.Parse(layout+zoneLayout(zone), text); err == nil {
			return t, zone == "", nil
		} else if err = explain(err); errors.Is(err, ErrRange) {
			return t, false, err
		}
	}
	for _, layout := range []string{"Mon, 2 Jan 2006 15:04:05 GMT", "Mon, 2 Jan 2006 15:04:05 -0700", "02/Jan/2006:15:04:05 -0700"} {
		if t, err = time.Parse(layout, text); err == nil {
			return t, false, nil
		} else if err = explain(err); errors.Is(err, ErrRange) {
			return t, false, err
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
