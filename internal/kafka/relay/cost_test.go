package relay

import (
	"testing"
	"time"
)

func TestLastingLossesAreRetriedRarely(t *testing.T) {
	t.Parallel()
	for name, entries := range map[string][]int{
		"failed uploads":       {-putPrice},
		"undelivered messages": {maxCredit, -maxCredit - putPrice},
	} {
		var l ledger
		now := time.Unix(0, 0)
		attempts := 0
		for range 30 * 24 * 60 {
			now = now.Add(time.Minute)
			if l.inDebt(now) {
				continue
			}
			attempts++
			for _, bytes := range entries {
				l.add(now, bytes)
			}
		}
		if attempts < 120 || attempts > 135 {
			t.Errorf("%s: %d attempts in a month", name, attempts)
		}

		now = now.Add(maxDebtPause)
		l.add(now, putPrice)
		now = now.Add(recoveryTime)
		l.add(now, -2*putPrice)
		if !l.inDebt(now) || l.inDebt(now.Add(debtPause)) {
			t.Errorf("%s: the pause did not start over after a recovery", name)
		}
	}
}
