package acl

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// Stored is one revision of the users and ACLs in the catalog. It is immutable.
type Stored struct {
	Snapshot
	index   index
	version int64 // of the index's record
	pages   [pageCount]page
}

// Revision counts the changes.
func (s *Stored) Revision() uint64 { return s.index.Revision }

// Suspended reports whether a rebuild may have undone a revocation. No principal may be admitted then.
func (s *Stored) Suspended() bool { return s.index.Suspended }

// IsAt reports whether s was loaded from this record of IndexKey.
func (s *Stored) IsAt(r catalog.StateRecord) bool {
	x, err := decodeIndex(r.Value)
	return err == nil && x == s.index && r.Version == s.version
}

// Includes reports whether a value of IndexKey is that of s or of an earlier revision.
func (s *Stored) Includes(value []byte) bool {
	x, err := decodeIndex(value)
	return err == nil && (x == s.index || x.Revision < s.index.Revision)
}

// Load returns the revision that a record of IndexKey describes, or a later one. It reads only the
// pages that differ from known, which may be nil, and returns known itself if nothing has changed.
func Load(ctx context.Context, state catalog.StateStore, at catalog.StateRecord, known *Stored) (*Stored, error) {
	if known == nil {
		known = &Stored{Snapshot: Snapshot{Rules: NewRules(nil)}}
	}
	if known.IsAt(at) {
		return known, nil
	}
	s := *known
	for {
		wanted, err := decodeIndex(at.Value)
		if err != nil {
			return nil, err
		}
		if s.index.Digests == wanted.Digests {
			s.index, s.version = wanted, at.Version
			s.updateSnapshot(known)
			return &s, nil
		}
		if err := s.readPages(ctx, state, &wanted); err != nil {
			return nil, err
		}
		if s.index.Digests == wanted.Digests {
			continue
		}
		if at, err = laterIndex(ctx, state, at); err != nil {
			return nil, err
		}
	}
}

// laterIndex follows a read of pages that do not match an index. Only a concurrent change explains that.
func laterIndex(ctx context.Context, state catalog.StateStore, before catalog.StateRecord) (catalog.StateRecord, error) {
	now, err := state.GetState(ctx, IndexKey)
	if err == nil && now.Version == before.Version {
		err = fmt.Errorf("%w: the stored users and ACLs do not match state record %q; run strandline rebuild", catalog.ErrCorrupt, IndexKey)
	}
	return now, err
}

// readPages reads the pages whose digests are not the wanted ones, and notes the digests that it finds.
func (s *Stored) readPages(ctx context.Context, state catalog.StateStore, wanted *index) error {
	outdated := map[string]int{}
	for i := range pageCount {
		if s.index.Digests[i] != wanted.Digests[i] {
			outdated[pageKey(i)] = i
		}
	}
	found, err := statetable.GetStates(ctx, state, slices.Collect(maps.Keys(outdated)))
	if err != nil {
		return err
	}
	for key, i := range outdated {
		if s.pages[i], err = decodePage(i, found[key].Value); err != nil {
			return err
		}
		s.index.Digests[i] = digest(found[key].Value)
	}
	return nil
}

// updateSnapshot keeps the rules or the credentials of the previous revision if they are unchanged.
func (s *Stored) updateSnapshot(previous *Stored) {
	if s.index.Revision > 0 {
		s.DecoyKey = slices.Clone(s.index.DecoyKey[:])
	}
	if !slices.Equal(s.index.Digests[:pagesPerKind], previous.index.Digests[:pagesPerKind]) {
		var lists [pagesPerKind][]Binding
		for i := range lists {
			lists[i] = s.pages[i].bindings
		}
		s.Rules = NewRules(slices.Concat(lists[:]...))
	}
	if !slices.Equal(s.index.Digests[pagesPerKind:], previous.index.Digests[pagesPerKind:]) {
		s.Credentials = make(map[CredentialID]Credential, len(previous.Credentials))
		for _, p := range s.pages[pagesPerKind:] {
			maps.Copy(s.Credentials, p.credentials)
		}
	}
}
