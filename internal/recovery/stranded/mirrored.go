package stranded

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
	"github.com/strandline/strandline/segment"
)

// mirrorMarks is followed by a chain and a writer.
const mirrorMarks = statetable.Session + "/"

// MirrorMark says that a Holder has published all rows that it mirrored before a server's session.
// The mirror has all its others, unless the database has lost commits since.
type MirrorMark struct {
	Holder
	lostcommits.Server
	// InDoubt means that only the holder's disk can tell whether rows are missing. It is set when the mark is read.
	InDoubt bool `json:"-"`

	version int64
	readIn  catalog.Session
}

// ReadIn is the session in which InDoubt was decided.
func (m MirrorMark) ReadIn() catalog.Session { return m.readIn }

// PresumedComplete reports whether the session has changed, and the change is taken to have lost nothing.
func (m MirrorMark) PresumedComplete() bool { return !m.InDoubt && m.Session != m.readIn }

// Put is the change that stores the mark.
func (m MirrorMark) Put() catalog.StateChange {
	value, _ := json.Marshal(m) // no field can fail to encode
	return catalog.StateChange{Key: key(mirrorMarks, m.Chain(), m.Writer), Value: value, Expect: catalog.AnyVersion}
}

// Delete is the change that a writer stores once its mirrored rows are published.
func (m MirrorMark) Delete() catalog.StateChange { return remove(mirrorMarks, m.Chain(), m.Writer) }

// MirrorMarks returns the marks that a chain's owners before a term have left.
func MirrorMarks(ctx context.Context, cat SessionCatalog, c segment.Chain, term segment.Term) ([]MirrorMark, error) {
	marks, err := listMirrorMarks(ctx, cat, mirrorMarks+c.String())
	return slices.DeleteFunc(marks, func(m MirrorMark) bool { return m.Term >= term }), err
}

// UnverifiedChains returns the chains whose mirrored rows the database may have lost: their
// owner has not published those yet, and no successor has retired its mark.
func UnverifiedChains(ctx context.Context, cat SessionCatalog) (chains []segment.Chain, _ error) {
	marks, err := listMirrorMarks(ctx, cat, mirrorMarks)
	latest := map[segment.Chain]segment.Term{} // a takeover while mirroring was off leaves an older mark
	for _, m := range marks {
		latest[m.Chain()] = max(latest[m.Chain()], m.Term)
	}
	for _, m := range marks {
		if m.InDoubt && m.Term == latest[m.Chain()] {
			chains = append(chains, m.Chain())
		}
	}
	return chains, err
}

// AllMirrorMarks returns the marks of every chain and term.
func AllMirrorMarks(ctx context.Context, cat SessionCatalog) ([]MirrorMark, error) {
	return listMirrorMarks(ctx, cat, mirrorMarks)
}

func listMirrorMarks(ctx context.Context, cat SessionCatalog, prefix string) (marks []MirrorMark, _ error) {
	records, err := catalog.AllState(ctx, cat, prefix)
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
	return marks, decideDoubt(ctx, cat, marks)
}

// decideDoubt reads the rule only if some mark is of an earlier session.
func decideDoubt(ctx context.Context, cat SessionCatalog, marks []MirrorMark) error {
	if len(marks) == 0 {
		return nil
	}
	session, err := cat.Session(ctx)
	if err != nil {
		return err
	}
	rule := lostcommits.Rule{Server: lostcommits.Server{Session: session}}
	if slices.ContainsFunc(marks, func(m MirrorMark) bool { return m.Session != session }) {
		if rule, err = lostcommits.Read(ctx, cat); err != nil {
			return err
		}
	}
	for i := range marks {
		marks[i].InDoubt, marks[i].readIn = rule.Possible(marks[i].Server), rule.Server.Session
	}
	return nil
}

// Retire deletes the mark of a writer that has been fenced. If it is in doubt, a Failover takes its place.
func (m MirrorMark) Retire(ctx context.Context, cat catalog.Catalog) error {
	unmark := m.Delete()
	unmark.Expect = m.version
	if m.InDoubt {
		return report(ctx, cat, Failover{Holder: m.Holder, Mirrored: true}, unmark)
	}
	changes := []catalog.StateChange{unmark}
	if m.PresumedComplete() {
		changes = append(changes, NoteHeld()) // deletes from before the disk's return must reach its rows too
	}
	_, err := cat.UpdateState(ctx, changes...)
	if errors.Is(err, catalog.ErrConflict) {
		return nil // it is gone, or a later owner retires its replacement
	}
	return err
}
