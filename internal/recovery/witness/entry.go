package witness

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/strandline/strandline/objstore"
)

// Entry identifies an entry of the recovery journal. The zero value precedes all entries.
type Entry struct {
	Generation uint32
	Number     uint64
}

// After reports whether e is later than o.
func (e Entry) After(o Entry) bool {
	return cmp.Or(cmp.Compare(e.Generation, o.Generation), cmp.Compare(e.Number, o.Number)) > 0
}

// Entry returns the newest journal entry that was passed to Record. It is part of the nonce,
// because released processes reject a mark with another field. Their marks omit it.
func (m Mark) Entry() (e Entry) {
	_, text, _ := strings.Cut(m.Nonce, ".")
	if _, err := fmt.Sscanf(text, "%d.%d", &e.Generation, &e.Number); err != nil {
		return Entry{}
	}
	return e
}

// next returns the following mark, which names the later of e and m's entry.
func (m Mark) next(e Entry) Mark {
	if was := m.Entry(); was.After(e) {
		e = was
	}
	nonce := rand.Text()
	if e != (Entry{}) {
		nonce += fmt.Sprintf(".%d.%d", e.Generation, e.Number)
	}
	return Mark{m.Generation, m.Count + 1, nonce}
}

// Record is Advance to a mark that names a stored journal entry, or a later one. A rebuild then
// notices if the end of the journal is lost.
func (w *Witness) Record(ctx context.Context, e Entry) error {
	w.mu.Lock()
	if e.After(w.entry) {
		w.entry = e
	}
	w.mu.Unlock()
	for range maxRounds { // a mark that is shared with another caller may not name it
		if err := w.advance(ctx); err != nil || !e.After(w.lastPublished().Entry()) {
			return unlessUnsupported(err)
		}
	}
	return fmt.Errorf("%w: other processes kept replacing the witness; try again", objstore.ErrUnavailable)
}

func (w *Witness) recordedEntry() Entry {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.entry
}
