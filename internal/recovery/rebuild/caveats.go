package rebuild

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

const caveatsKey = statetable.Rebuild + "caveats"

// keepPreviousAdvice follows a failure to read a catalog that has a mirror.
const keepPreviousAdvice = "run the rebuild again once that catalog responds, and do not drop it: it may have the only copy of acknowledged rows and commits; " +
	"to rebuild without them, give an empty database as --catalog"

// caveats are the notes about what a rebuild could not know. Its checkpoint hides those gaps from
// later rebuilds, so the notes are saved with it in case the run ends before it can report them.
type caveats struct {
	Generation uint32   `json:"generation"`
	Notes      []string `json:"notes"`
	Promoted   bool     `json:"promoted,omitempty"` // a replica replaced a primary bucket
	// DeletedMayReturn is as in Report.
	DeletedMayReturn bool `json:"deleted_may_return,omitempty"`

	InDoubt  []InDoubt `json:"in_doubt,omitempty"`
	Unlisted int       `json:"unlisted,omitempty"` // further transactions in doubt, which did not fit the record
}

func (r *run) caveat(note string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.caveats.Notes = append(r.caveats.Notes, note)
}

// deletedMayReturn is a caveat about deleted rows that may be readable again.
func (r *run) deletedMayReturn(note string) {
	r.caveat(note)
	r.caveats.DeletedMayReturn = true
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
	r.caveats = caveats{
		Generation: r.generation, Notes: slices.Compact(notes), Promoted: saved.Promoted || len(r.promoted) > 0,
		DeletedMayReturn: saved.DeletedMayReturn || r.caveats.DeletedMayReturn, InDoubt: saved.InDoubt, Unlisted: saved.Unlisted,
	}
}

func (r *run) saveCaveats() (err error) {
	if delete(r.state, caveatsKey); len(r.caveats.Notes)+len(r.caveats.InDoubt) == 0 {
		return nil
	}
	for c := r.caveats; ; {
		if r.state[caveatsKey], err = json.Marshal(&c); len(r.state[caveatsKey]) <= catalog.MaxStateValue {
			return err
		}
		switch n := len(c.InDoubt); {
		case n > 1:
			c.InDoubt, c.Unlisted = c.InDoubt[:n/2], c.Unlisted+n-n/2
		case n == 1 && c.InDoubt[0].Partitions != nil:
			c.InDoubt = []InDoubt{{Number: c.InDoubt[0].Number, ID: c.InDoubt[0].ID}}
		default:
			return nil
		}
	}
}
