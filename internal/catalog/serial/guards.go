package serial

import (
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Guards are the decisions of package catalog that the simulator replaces with faulty ones, to
// show that it detects the faults. The faulty versions are in the harness and do not ship.
type Guards struct {
	ReadGrace         func(m catalog.Margin, now time.Time, unseeded time.Duration) time.Duration
	CheckAbsorb       func(*catalog.ChainRow, *catalog.Absorb, catalog.Absorbing, time.Time) (already bool, err error)
	AnnounceIntent    func(*catalog.Announce, catalog.Announcing, time.Time) (catalog.Intent, error)
	CheckCommitIntent func(op string, in *catalog.Intent, key, nonce string) error
	PlanSwaps         func(r *catalog.Rewrite, live []segment.Pos, found int, stored func(int64, segment.Pos) *catalog.Ref) ([]catalog.Swap, error)
	WatchersOfSources func([]catalog.Ref) []catalog.Armed
	SlotsDue          func(row *catalog.ChainRow, grace time.Duration, now time.Time) bool
	TrimRow           func(catalog.ChainRow, catalog.Trimming, time.Time) (catalog.ChainRow, error)
	WatermarkRow      func(catalog.ChainRow, *catalog.Watermark, *catalog.SlotRow, time.Time) (next catalog.ChainRow, raised bool, err error)
	CheckCutConsumers func([]catalog.StreamCut, func(segment.Chain) (catalog.ChainRow, error)) error
	TrimStream        func(catalog.Stream, segment.Pos) (catalog.Stream, error)
	Retirable         func(seen []catalog.Ref, stored func(*catalog.Ref) *catalog.LiveRef) []catalog.Ref
	CondemnKey        func(catalog.MarkerRef, catalog.Judging, time.Time) (*catalog.Intent, error)
	JudgeIntent       func(catalog.MarkerRef, catalog.Judging, time.Time) (catalog.Judgement, error)
	CheckBurn         func(keys []string, states map[string]catalog.IntentState) error
}

// DefaultGuards returns the correct decisions.
func DefaultGuards() *Guards {
	return &Guards{
		ReadGrace:         catalog.Margin.Deleting,
		CheckAbsorb:       catalog.CheckAbsorb,
		AnnounceIntent:    catalog.AnnounceIntent,
		CheckCommitIntent: catalog.CheckIntent,
		PlanSwaps:         catalog.PlanSwaps,
		WatchersOfSources: catalog.WatchersOf,
		SlotsDue:          catalog.SlotsDue,
		TrimRow:           catalog.TrimRow,
		WatermarkRow:      catalog.WatermarkRow,
		CheckCutConsumers: catalog.CheckCutConsumers,
		TrimStream:        catalog.TrimStream,
		Retirable:         catalog.Retirable,
		CondemnKey:        catalog.CondemnKey,
		JudgeIntent:       catalog.JudgeIntent,
		CheckBurn:         catalog.CheckBurn,
	}
}
