//go:build unix

package main

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/faultproxy"
)

func TestSelectScenarios(t *testing.T) {
	for list, want := range map[string]int{"": len(scenarios()) - 9, "peer-*": 6, "*": len(scenarios()), "idle,shared-*": 4, "streams": 1, "idle,typo": 0, "[": 0} {
		if got, err := selectScenarios(list); len(got) != want || (err != nil) != (want == 0) {
			t.Errorf("%q selects %d scenarios, want %d; error %v", list, len(got), want, err)
		}
	}
}

func TestRowVerdictAndPrice(t *testing.T) {
	var out strings.Builder
	b := &s3Bench{out: &out}
	b.row("rate", 32, "PUT/s", atMost(32), &cost{used: used{wall: 10}, Traffic: faultproxy.Traffic{Writes: 320}, steady: true})
	b.row("statements", 100, "SQL", below(100), &cost{Traffic: faultproxy.Traffic{Reads: 1000}})
	b.row("ratio", math.NaN(), "x", atLeast(0.7), nil)
	b.row("baseline", 1, "s", target{}, nil)
	if text := out.String(); b.met != 1 || b.missed != 2 || !strings.Contains(text, " 414.72\n") || !strings.Contains(text, " 0.288*\n") {
		t.Errorf("%d met and %d missed:\n%s", b.met, b.missed, text)
	}
}

func TestGreatestAge(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	saved := []savedSnapshot{{Began: at(1), Finished: at(2)}, {Began: at(61), Finished: at(81)}}
	for end, want := range map[int64]time.Duration{100: 80 * time.Second, 261: 200 * time.Second} {
		if got := greatestAge(saved, at(0), at(end)); got != want {
			t.Errorf("until second %d, the greatest age is %v, want %v", end, got, want)
		}
	}
}
