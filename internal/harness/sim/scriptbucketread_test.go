package sim

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/objstore"
)

func TestWorkDuringAReadWithoutTheCatalog(t *testing.T) {
	if testing.Short() {
		t.Skip("runs 15 scripts")
	}
	for name, tune := range map[string]func(*Config){
		"trim":                   interrupted(stepRecords, trimDuringRound),
		"takeover and late slot": interrupted(stepSlotsAgain, takeoverDuringRound),
		"reshard":                interrupted(stepSlotsAgain, reshardDuringRound),
		"rebuild":                interrupted(stepRecords, rebuildDuringRound),
		"compaction":             interrupted(stepHeads, compactionDuringRounds),
		"stall":                  interrupted(stepSlots, stalledRound),
		"expiry":                 interrupted(stepRecords, expiryDuringRounds),
		"forgotten stream":       interrupted(stepUnchanged, purgeDuringRounds),
		"deletion after index":   interrupted(stepData, slotsDeletedAfterIndexing),
		"recreated topic":        interruptedWithTopics(stepSlotsAgain, recreationDuringRound),
		"cleaning":               interruptedWithTopics(stepSlots, cleaningDuringRound),
		"removed tombstone":      interruptedWithTopics(stepSlots, tombstoneRemovedDuringRounds),
		"forgotten abort":        interruptedWithTopics(stepSlots, abortForgottenDuringRound),
		"commit":                 interruptedWithTopics(stepSlotsAgain, commitDuringRound),
		"open transactions":      interruptedWithTopics(stepData, transactionsEndBetweenReads),
	} {
		t.Run(name, func(t *testing.T) { playBackup(t, 1, withoutCatalog(tune)) })
	}
}

func slotsDeletedAfterIndexing(s *backupScript) {
	s.publishSlots()
	s.reader.afterIndex = func() { s.must(s.audit(s.spawn("a1"))) }
	err := s.reader.readAll()
	retryable := errors.Is(err, bucketindex.ErrOutdated) && errors.Is(err, objstore.ErrUnavailable)
	s.expect(retryable, ruleIndexRuns, "a read of deleted slots returned %v", err)
	s.snapshot()
}
