package main

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestShortPhaseOutlastsAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &producer{}
		defer time.AfterFunc(5*time.Second, func() { p.acked.Add(2) }).Stop()
		if err := pass(0.05, []*producer{p}, 2, nil); err != nil {
			t.Fatal(err)
		}
		if p.acked.Load() == 0 {
			t.Error("the phase ended before the first acknowledgement")
		}
	})
}
