package timetext

import (
	"errors"
	"testing"
	"time"
)

func TestParseMoment(t *testing.T) {
	now := time.Date(2026, 1, 9, 15, 4, 5, 0, time.UTC)
	for _, c := range []struct {
		want    string
		assumed bool
		texts   []string
	}{
		{"2026-01-09T15:04:05Z", false, []string{"now", "0"}},
		{"2026-01-02T15:04:05Z", false, []string{
			"7d", "-7d", "1w", "168h", "6.5d11h60m", "2026-01-02t15:04:05z", "2026-01-02 16:04:05+01", "2026-01-02T20:34:05+0530",
			"2026-01-02 10:04:05 -05:00", "2026-01-02 15:04:05 UTC", "2026-01-02 16:04:05 +0100 CET", "20260102T150405Z",
			"2026-01-02T16:04:05+01:00[Europe/Paris]", "Fri, 02 Jan 2026 15:04:05 GMT", "02/Jan/2026:16:04:05 +0100",
			"1767366245", "1767366245000", "1767366245000000", "1.767366245e9", "1.767366245E+12",
		}},
		{"2026-01-02T15:04:05.123456789Z", false, []string{"1767366245123456789", "1767366245.1234567891", "1767366245123.456789"}},
		{"2026-01-02T15:04:05.25Z", true, []string{"2026-01-02 15:04:05,250", "2026-01-02T15:04:05.25", "2026/01/02 15:04:05.25"}},
		{"2026-01-02T00:00:00Z", true, []string{"2026-01-02", "2026-01-02 00:00"}},
		{"2026-01-01T23:00:00Z", false, []string{"2026-01-02+01:00", "2026-01-02T00:00+01:00"}},
	} {
		for _, text := range c.texts {
			got, assumed, err := ParseMoment(text, now)
			if err != nil || got.UTC().Format(time.RFC3339Nano) != c.want || assumed != c.assumed {
				t.Errorf("%q = %v, %v, %v; want %s, %v", text, got, assumed, err, c.want, c.assumed)
			}
		}
	}
	for _, text := range []string{
		"", "10", "20260102", "20260102150405", "--1h", "-10", "d", "1h1d", "300y", "2026-02-30", "01/02/2026",
		"2026-01-02 15:04:05 CST", "2026-01-02T15:04:05 01:00", "1e99",
	} {
		if got, _, err := ParseMoment(text, now); err == nil {
			t.Errorf("%q was accepted as %v", text, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"1y2w3d4h", "24h1ms", "90m", "0", "-1.5e-3", "2026-01-02 15:04:05 +01", "20260102T150405Z[x]"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if d, err := ParseDuration(text); err == nil {
			if back, err := ParseDuration(FormatDuration(d)); err != nil || back != d || d < 0 {
				t.Fatalf("%q is %v, but %q is %v, %v", text, d, FormatDuration(d), back, err)
			}
		}
		got, _, err := ParseTime(text)
		for _, layout := range []string{time.RFC3339Nano, time.DateOnly} {
			if want, stdErr := time.Parse(layout, text); stdErr == nil && (err != nil || !got.Equal(want)) {
				t.Fatalf("%q = %v, %v; want %v", text, got, err, want)
			}
		}
	})
}

func TestCompactDate(t *testing.T) {
	if got, assumed, err := ParseTime("20260102"); err != nil || !assumed || !got.Equal(time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)) {
		t.Errorf("20260102 = %v, %v, %v", got, assumed, err)
	}
	if got, _, err := ParseTime("20260230"); err == nil {
		t.Errorf("30 February was accepted as %v", got)
	}
	if got, _, err := ParseTime("86400000"); err != nil || got.Unix() != 86400000 {
		t.Errorf("86400000 = %v, %v", got, err)
	}
}

func TestLeapSecondsAndCompactTimes(t *testing.T) {
	for text, want := range map[string]string{
		"2016-12-31T23:59:60Z":          "2017-01-01T00:00:00Z",
		"2017-01-01 05:29:60.5 +0530":   "2017-01-01T00:00:00.5Z",
		"20161231T235960Z":              "2017-01-01T00:00:00Z",
		"20161231235960":                "2017-01-01T00:00:00Z",
		"Sat, 31 Dec 2016 23:59:60 GMT": "2017-01-01T00:00:00Z",
		"31/Dec/2016:23:59:60 +0000":    "2017-01-01T00:00:00Z",
		"202601021504":                  "2026-01-02T15:04:00Z",
		"20260102150405":                "2026-01-02T15:04:05Z",
		"946684800000":                  "2000-01-01T00:00:00Z",
		"2026010215":                    "2034-03-15T04:36:55Z",
	} {
		if got, _, err := ParseTime(text); err != nil || got.UTC().Format(time.RFC3339Nano) != want {
			t.Errorf("%q = %v, %v; want %s", text, got, err, want)
		}
	}
}

func TestRangeErrorsDifferFromSyntaxErrors(t *testing.T) {
	for text, outOfRange := range map[string]bool{
		"1000y": true, "-293y": true, "99999999999y": true, "9999999h": true, "292y200d": true, "2026-02-30": true, "2026-13-01": true,
		"2026-01-02T25:00:00Z": true, "2016-12-31T12:00:60Z": true, "31/Dec/2016:23:60:59 +0000": true,
		"5": false, "1h5": false, "7x": false, "soon": false, "01/02/2026": false, "202601021504": false,
	} {
		if _, _, err := ParseMoment(text, time.Now()); err == nil || errors.Is(err, ErrRange) != outOfRange {
			t.Errorf("%q: got %v; out of range should be %v", text, err, outOfRange)
		}
	}
}

func TestCheckCutoff(t *testing.T) {
	for text, refused := range map[string]bool{
		"0": true, "+0": true, "+1h": true, "+7d": true, "-+1h": true, "0s": false, "-1h": false, "now": false, "2026-01-02T00:00+01": false,
	} {
		if err := CheckCutoff(text); (err != nil) != refused {
			t.Errorf("%q: %v", text, err)
		}
	}
}
