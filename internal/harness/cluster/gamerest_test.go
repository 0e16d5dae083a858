//go:build unix

package cluster

import (
	"slices"
	"strings"
	"testing"
)

func TestRestsShowLeaks(t *testing.T) {
	usual := footprint{residentKiB: 70 << 10, descriptors: 34, goroutines: 31}
	rest := func(f footprint) []footprint { return slices.Repeat([]footprint{f}, restSamples) }
	for want, last := range map[string][]footprint{
		"":            append(rest(footprint{70 << 10, 92, 31}), usual), // a full pool that empties
		"resident":    rest(footprint{90 << 10, 34, 31}),
		"descriptors": rest(footprint{70 << 10, 43, 31}),
		"goroutines":  rest(footprint{70 << 10, 34, 42}),
		"too few":     nil,
	} {
		u := &usage{gameDay: &gameDay{run: &run{report: newReport()}}}
		u.compareRests(map[string][]footprint{"a": rest(usual)}, map[string][]footprint{"a": last})
		got := strings.Join(u.findings, "\n")
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("the findings are %q, want %q", got, want)
		}
	}
}

func TestUnclosedResponsesCountAsGoroutines(t *testing.T) {
	const stacks = `goroutine profile: total 27
10 @ 0x1
#	0x1	bufio.(*Reader).Peek+0x52
#	0x2	net/http.(*persistConn).readLoop+0x171

13 @ 0x3
#	0x3	net/http.(*persistConn).writeLoop+0xe5

3 @ 0x4
#	0x4	net/http.(*persistConn).readLoop+0xc45

1 @ 0x5
#	0x5	main.main+0x1
`
	got, err := countGoroutines([]byte(stacks))
	if got != 7 || err != nil {
		t.Errorf("counted %d goroutines (%v), want 7", got, err)
	}
}
