package stranded

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/segment"
)

// mirrorMarks is followed by a chain and a writer.
const mirrorMarks = statetable.Session + "/"

// MirrorMark says that a Holder has published all rows that it mirrored before a database session.
// While that session lasts, the mirror has all its others. Afterwards only its disk can tell.
type MirrorMark struct {
	Holder
	Session catalog.Session `json:"session"`

	version int64
}

// Put is the change that stores the mark.
func (m MirrorMark) Put() catalog.StateChange {
	value, _ := json.Marshal(m) // no field can fail to encode
	return catalog.StateChange{Key: key(mirrorMarks, m.Chain(), m.Writer), Value: value, Expect: catalog.AnyVersion}
}

// Delete is the change that a writer stores once its mirrored rows are published.
func (m MirrorMark) Delete() catalog.StateChange { return remove(mirrorMarks, m.Chain(), m.Writer) }

// MirrorMarks returns the marks that a chain's owners before a term have left.
func MirrorMarks(ctx context.Context, state catalog.StateStore, c segment.Chain, term segment.Term) ([]MirrorMark, error) {
	marks, err := listMirrorMarks(ctx, state, mirrorMarks+c.String())
	return slices.DeleteFunc(marks, func(m MirrorMark) bool { return m.Term >= term }), err
}

// UnverifiedChains returns the chains that may lack rows which were mirrored before a session: their
// owner has not published those yet, and no successor has retired its mark.
func UnverifiedChains(ctx context.Context, state catalog.StateStore, current catalog.Session) (chains []segment.Chain, _ error) {
	marks, err := listMirrorMarks(ctx, state, mirrorMarks)
	latest := map[segment.Chain]segment.Term{} // a takeover while mirroring was off leaves an older mark
	for _, m := range marks {
		latest[m.Chain()] = max(latest[m.Chain()], m.Term)
	}
	for _, m := range marks {
		if m.Session != current && m.Term == latest[m.Chain()] {
			chains = append(chains, m.Chain())
		}
	}
	return chains, err
}

func listMirrorMarks(ctx context.Context, state catalog.StateStore, prefix string) (marks []MirrorMark, _ error) {
	records, err := catalog.AllState(ctx, state, prefix)
	if err != nil {
		return nil, fmt.Errorf("list the writers with mirrored rows: %w", err)
	}
	for _, r := range records {
		m := MirrorMark{version: r.Version}
		if err := json.Unmarshal(r.Value, &m); err != nil {
			return nil, unreadable(r.Key, err)
		}
		marks = append(marks, m)
	}
	return marks, nil
}

// Retire deletes the mark of a writer that has been fenced. Unless it is of the current session,
// a Failover takes its place.
func (m MirrorMark) Retire(ctx context.Context, cat Catalog, current catalog.Session) error {
	unmark := m.Delete()
	unmark.Expect = m.version
	mayHaveLostRows := m.Session != current
	if mayHaveLostRows {
		return report(ctx, cat, Failover{Holder: m.Holder, Mirrored: true}, unmark)
	}
	_, err := statetable.Writable(cat).UpdateState(ctx, unmark)
	if errors.Is(err, catalog.ErrConflict) {
		return nil // it is gone, or a later owner retires its replacement
	}
	return err
}
