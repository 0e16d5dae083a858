package sim

import (
	"testing"
	"testing/synctest"
	"time"
)

// The database loses acknowledged commits although failovers are declared lossless. The writers
// survive, so they must report the loss, and every rule must hold.
func TestFalseLosslessDeclaration(t *testing.T) {
	if testing.Short() {
		t.Skip("runs many simulations")
	}
	t.Parallel()
	reported := 0
	for seed := range uint64(4) {
		cfg := Default(seed + 1)
		onlyTransactions(&cfg)
		failsOver(&cfg)
		cfg.lossless, cfg.SegmentAge = true, time.Minute
		synctest.Test(t, func(t *testing.T) {
			r := Run(cfg)
			if err := r.Err(); err != nil {
				t.Error(err)
			}
			reported += r.Coverage[lossReported]
		})
	}
	if reported == 0 {
		t.Error("no run reported that commits were lost")
	}
}

// The owner of the lost rows dies too, so the other writers' heartbeats are the first evidence.
func TestFalseLosslessDeclarationWithADeadOwner(t *testing.T) {
	if testing.Short() {
		t.Skip("runs many simulations")
	}
	t.Parallel()
	noticed := 0
	for seed := range uint64(8) {
		cfg := Default(seed + 1)
		losesZone(&cfg)
		synctest.Test(t, func(t *testing.T) {
			r := Run(cfg)
			if err := r.Err(); err != nil {
				t.Error(err)
			}
			noticed += r.Coverage[heartbeatLost]
		})
	}
	if noticed == 0 {
		t.Error("no run lost a heartbeat")
	}
}
