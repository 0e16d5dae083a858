package witness

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Some stores accept one write per second to a key, so marks can rotate over several. Each mark names the
// key of its successor. All contenders for a count therefore still replace the same object, and a reader
// finds the newest mark by following the names from Key. Every round ends at Key again.

const (
	// Keys is how many objects the marks rotate over.
	Keys = 16

	// A process that rotates gives another one this many pauses, which double, to publish its own mark.
	// If both wrote it, the store would throttle the slower one for a second.
	pendingPauses = 6
	firstPause    = 10 * time.Millisecond
)

// KeyAt returns one of the keys. The first is Key.
func KeyAt(i uint64) string { return segment.Key{Kind: segment.KeyWitness, N: i}.String() }

// Rotate makes this process start rounds over all keys. A check then costs a second GET,
// and one for each mark of the round that it has not seen.
func (w *Witness) Rotate() { w.rotates.Store(true) }

// successorAt returns the index of the next mark's key. Unless it is 0, the nonce starts with it.
func (m Mark) successorAt() uint64 {
	text, _, found := strings.Cut(m.Nonce, "-")
	i, err := strconv.ParseUint(text, 10, 64)
	if !found || err != nil || i >= Keys {
		return 0
	}
	return i
}

func (m Mark) successorKey() string { return KeyAt(m.successorAt()) }

// nextMark returns the mark that follows m. Every process completes a round that has begun.
func (w *Witness) nextMark(m Mark) Mark {
	next, at := m.next(w.recordedEntry()), m.successorAt()
	inRound := at != 0 || w.rotates.Load()
	if inRound && at+1 < Keys {
		next.Nonce = fmt.Sprintf("%d-%s", at+1, next.Nonce)
	}
	return next
}

// readObject returns the newest mark. If an object is corrupt, the result describes it as the one to replace.
func readObject(ctx context.Context, store *objstore.Store) (object, error) {
	return readSince(ctx, store, object{})
}

// readSince is readObject, and skips the marks of the current round up to one that is known to be published.
func readSince(ctx context.Context, store *objstore.Store, known object) (object, error) {
	first, err := readKey(ctx, store, Key)
	if err != nil || first.successorAt() == 0 {
		return first, err
	}
	o := first
	if known.Generation == o.Generation && known.after(o.Mark) {
		o = known
	}
	for o.successorAt() != 0 {
		next, err := readKey(ctx, store, o.successorKey())
		if err != nil || !next.after(o.Mark) {
			o.etag = next.etag
			return o, err
		}
		o = next
	}
	o.etag = first.etag
	return o, nil
}
