//go:build unix

package cluster

import "testing"

func TestGameJudgesTheStatusOfASlowdown(t *testing.T) {
	const slow, other, restart = `{"what":"The bucket is slow: 2s"}`, `{"what":"other"}`, `{"next":"Restart it."}`
	for problems, want := range map[string]struct{ alone, overlapping bool }{
		"":                   {false, false},
		slow + "," + other:   {true, true},
		other + "," + slow:   {false, true},
		slow + "," + restart: {false, true},
	} {
		accepts := func(alone bool) bool {
			return slowdown{dependency: "bucket"}.judgeStatus(`{"problems":[`+problems+`]}`, alone) == nil
		}
		if accepts(true) != want.alone || accepts(false) != want.overlapping {
			t.Errorf("[%s] is accepted alone: %t, and among other events: %t", problems, accepts(true), accepts(false))
		}
	}
}
