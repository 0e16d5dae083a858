package sim

// Cause is the reason for a group of exemptions.
type Cause string

const (
	causeOneDisk     Cause = "Rows on one disk"
	causeLostCommits Cause = "Lost commits"
	causeLostObjects Cause = "Lost objects"
	causeClock       Cause = "Clock jumps"
	causeStall       Cause = "Stalled auditors"
)

// Exemption is a case in which the checker accepts what a rule forbids, or skips the rule.
type Exemption struct {
	Cause        Cause
	Name, Allows string
}

type exemptionID int

const (
	exemptLostDisk exemptionID = iota
	exemptSalvageDeleted
	exemptSalvageUnproven
	exemptSalvageOutdated
	exemptSalvageTwice
	exemptDroppedRead
	exemptBatchLost

	exemptStale
	exemptEra
	exemptOverlap
	exemptAwaitsReplay
	exemptMirrorLost
	exemptRevived
	exemptInherited
	exemptLoose
	exemptLostClaim
	exemptUnwitnessedTerm
	exemptRebuiltBounds
	exemptEarlyAbort
	exemptUndoneCommit
	exemptRebuildWait
	exemptFailoverPause
	exemptLostHandover
	exemptSlotAhead
	exemptRebuiltGaps
	exemptGroupAdvanced

	exemptDestroyed
	exemptProducersLost
	exemptLostRead
	exemptLostCopy
	exemptLostKeyReused
	exemptLostUncleaned
	exemptRebuildIncomplete

	exemptClock

	exemptTrimKeyReused
)

var exemptions = [...]Exemption{
	exemptLostDisk:        {causeOneDisk, "lost-disk", "An unpublished row is lost with its disk"},
	exemptSalvageDeleted:  {causeOneDisk, "salvage-deleted", "Salvage skips a row that a later delete may cover"},
	exemptSalvageUnproven: {causeOneDisk, "salvage-unproven", "Salvage skips a record whose commit it cannot verify"},
	exemptSalvageOutdated: {causeOneDisk, "salvage-outdated", "Salvage skips a compacted partition that has newer records"},
	exemptSalvageTwice:    {causeOneDisk, "salvage-twice", "Salvage repeats a row whose first copy is expired or lost"},
	exemptDroppedRead:     {causeOneDisk, "dropped-read", "A client has read a `local` row, or one before it, that a takeover then dropped"},
	exemptBatchLost:       {causeOneDisk, "batch-lost", "A producer gets a sequence error after a batch that only one disk had"},

	exemptStale:           {causeLostCommits, "stale", "A catalog that the witness shows to be stale is not checked"},
	exemptEra:             {causeLostCommits, "era", "Epochs, assignments, consumers and listings are not checked across a rollback or rebuild"},
	exemptOverlap:         {causeLostCommits, "overlap", "A read during a rollback or rebuild uses either catalog"},
	exemptAwaitsReplay:    {causeLostCommits, "awaits-replay", "Rows are unreadable until their slot is registered again"},
	exemptMirrorLost:      {causeLostCommits, "mirror-lost", "A mirrored row that the catalog has lost is only as safe as a local one"},
	exemptRevived:         {causeLostCommits, "revived", "Consumers skip a record whose deletion was lost"},
	exemptInherited:       {causeLostCommits, "inherited", "A new topic gets the records of one whose creation was lost"},
	exemptLoose:           {causeLostCommits, "loose", "An object is untracked until the next sweep"},
	exemptLostClaim:       {causeLostCommits, "lost-claim", "A takeover does not wait for local rows whose claim was lost"},
	exemptUnwitnessedTerm: {causeLostCommits, "unwitnessed-term", "A term that began while the bucket rejected the witness is lost"},
	exemptRebuiltBounds:   {causeLostCommits, "rebuilt-bounds", "A rebuild does not recover old terms, or the exact positions of deleted rows"},
	exemptEarlyAbort:      {causeLostCommits, "early-abort", "A transaction is aborted before its timeout"},
	exemptUndoneCommit:    {causeLostCommits, "undone-commit", "A mirrored commit is undone, unless the bucket has a cut with it and all rows of that cut"},
	exemptRebuildWait:     {causeLostCommits, "rebuild-wait", "When a rebuild's wait ends, frozen auditors are stopped and delayed deletes have arrived"},
	exemptFailoverPause:   {causeLostCommits, "failover-pause", "A failover that loses commits takes half a second, in runs with topics"},
	exemptLostHandover:    {causeLostCommits, "lost-handover", "A writer updates its claim to a shard whose handover was lost, although the previous owner is alive"},
	exemptSlotAhead:       {causeLostCommits, "slot-ahead", "A writer publishes a slot after one whose registration was lost"},
	exemptRebuiltGaps:     {causeLostCommits, "rebuilt-gaps", "After a rebuild, the rows of a gap are counted as its object has them, not as they were written"},
	exemptGroupAdvanced:   {causeLostCommits, "group-advanced", "A rebuild moves an imported group past deleted records"},

	exemptDestroyed:         {causeLostObjects, "destroyed", "A row or its term is lost with both its object and the catalog"},
	exemptProducersLost:     {causeLostObjects, "producers-lost", "A retry is stored again or refused, because an object with its producer's state or records is lost"},
	exemptLostRead:          {causeLostObjects, "lost-read", "A read fails at a lost object"},
	exemptLostCopy:          {causeLostObjects, "lost-copy", "The final fsck reports a copy that one bucket has lost"},
	exemptLostKeyReused:     {causeLostObjects, "lost-key-reused", "A late upload fills the key of a lost object"},
	exemptLostUncleaned:     {causeLostObjects, "lost-uncleaned", "A compacted partition with lost records keeps its tombstones, and the lost records are not checked"},
	exemptRebuildIncomplete: {causeLostObjects, "rebuild-incomplete", "A rebuild reports missing rows, holds expiry, or cannot publish the mirrored rows after a lost slot"},

	exemptClock: {causeClock, "clock", "Timeouts and compaction lags are not checked once the catalog's clock has jumped"},

	exemptTrimKeyReused: {causeStall, "trim-key-reused", "A late upload fills the key of a deleted trim record, whose number is used up"},
}

// Exemptions returns the whole table. Result.Exemptions counts their uses by name.
func Exemptions() []Exemption {
	table := exemptions
	return table[:]
}

// excused reports whether an exemption applies, and then counts it. The recommended configuration allows none.
// Call it last in a condition, so that the count means something.
func (k *checker) excused(id exemptionID, applies bool) bool {
	if !applies || k.sim.cfg.strict {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.exempted.hit(exemptions[id].Name)
	return true
}

func (k *checker) excusedAsStale() bool { return k.excused(exemptStale, k.sim.back.stale) }

func (k *checker) excusedByClock() bool { return k.excused(exemptClock, k.sim.clockStepped) }

func (k *checker) excusedByLostObject() bool { return k.excused(exemptLostRead, len(k.lost) > 0) }

// excusedSince reports whether a promise from an era no longer binds the catalog.
func (k *checker) excusedSince(era int) bool {
	return k.excused(exemptEra, era < 0 || era != k.era())
}
