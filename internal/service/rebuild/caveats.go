package rebuild

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline/strandline/internal/state/statetable"
)

const caveatsKey = statetable.Rebuild + "caveats"

// caveats are the notes about what a rebuild could not know. Its checkpoint hides those gaps from
// later rebuilds, so the notes are saved with it in case the run ends before it can report them.
type caveats struct {
	Generation uint32   `json:"generation"`
	Notes      []string `json:"notes"`
	Promoted   bool     `json:"promoted,omitempty"` // a replica replaced a primary bucket
}

func (r *run) caveat(note string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.caveats.Notes = append(r.caveats.Notes, note)
}

// rebuildID is the stamp's mark of this run. It starts with the result of firstGeneration.
func (r *run) rebuildID() string {
	return strconv.FormatUint(uint64(r.unfinishedFrom), 10) + ":" + r.NewID().String()
}

// firstGeneration is that of the first rebuild since the last one that finished.
func (r *run) firstGeneration() uint32 {
	text, _, _ := strings.Cut(r.buckets[0].stamp.Rebuilding, ":")
	if generation, err := strconv.ParseUint(text, 10, 32); err == nil {
		return uint32(generation)
	}
	return r.generation
}

// gatherCaveats adds the promotions, and the caveats of interrupted rebuilds.
func (r *run) gatherCaveats() {
	var saved caveats
	if json.Unmarshal(r.state[caveatsKey], &saved) != nil || saved.Generation < r.unfinishedFrom {
		saved = caveats{}
	}
	notes := slices.Concat(r.caveats.Notes, saved.Notes)
	for _, note := range r.promoted {
		notes = append(notes, note)
	}
	slices.Sort(notes)
	r.caveats = caveats{Generation: r.generation, Notes: slices.Compact(notes), Promoted: saved.Promoted || len(r.promoted) > 0}
}

func (r *run) saveCaveats() (err error) {
	if delete(r.state, caveatsKey); len(r.caveats.Notes) > 0 {
		r.state[caveatsKey], err = json.Marshal(&r.caveats)
	}
	return err
}
