package erasure

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// Searches is what a deployment remembers of the searches of its erasures.
type Searches struct {
	head    searchHead
	records map[uint64]*SearchRecord
	// unrecorded has the times of the erasures of release 0.7.0, by the Selection of their receipts.
	unrecorded map[uint64]time.Time
	// LastErasure is when the newest erasure that has a receipt was requested.
	LastErasure time.Time
}

// LoadSearches reads every record and receipt.
func LoadSearches(ctx context.Context, cat catalog.StateStore) (*Searches, error) {
	state := map[string][]byte{}
	// The receipts come first, so that none is newer than the head. One query reads a record with its pages.
	for _, prefix := range []string{receiptKeys, searchKeys} {
		page, err := cat.ListState(ctx, prefix, "", catalog.Unpaged)
		if err != nil {
			return nil, fmt.Errorf("list the erasures: %w", err)
		}
		for _, r := range page.Records {
			state[r.Key] = r.Value
		}
	}
	return SearchesOf(state)
}

// SearchesOf is LoadSearches for recovered state records.
func SearchesOf(state map[string][]byte) (*Searches, error) {
	s := &Searches{records: map[uint64]*SearchRecord{}, unrecorded: map[uint64]time.Time{}}
	if value, exists := state[searchHeadKey]; exists && json.Unmarshal(value, &s.head) != nil {
		return nil, statetable.Unreadable(searchHeadKey)
	}
	for key, value := range state {
		var err error
		switch {
		case strings.HasPrefix(key, searchRecordKeys):
			err = s.addRecord(key, state)
		case strings.HasPrefix(key, receiptKeys):
			err = s.addReceipt(key, value)
		}
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

func decodeSearchRecord(key string, value []byte) (r SearchRecord, _ error) {
	selection, err := strconv.ParseUint(strings.TrimPrefix(key, searchRecordKeys), 16, 64)
	if err := errors.Join(err, json.Unmarshal(value, &r)); err != nil {
		return r, statetable.Unreadable(key)
	}
	if r.Pages < 1 || r.Pages > maxSearchPages {
		return r, statetable.Unreadable(key)
	}
	r.Selection = selection
	return r, nil
}

// addRecord tolerates a page that a rebuild has lost. Its streams then count as not searched.
func (s *Searches) addRecord(key string, state map[string][]byte) error {
	r, err := decodeSearchRecord(key, state[key])
	if err != nil {
		return err
	}
	r.Streams = map[Tag]segment.Pos{}
	for _, key := range r.pageKeys() {
		if page, exists := state[key]; exists && !decodeSearchPage(page, r.Streams) {
			return statetable.Unreadable(key)
		}
	}
	s.records[r.Selection] = &r
	return nil
}

func (s *Searches) addReceipt(key string, value []byte) error {
	var r Receipt
	if json.Unmarshal(value, &r) != nil {
		return statetable.Unreadable(key)
	}
	if r.Kind != KindErase {
		return nil
	}
	s.LastErasure = laterTime(s.LastErasure, r.Requested)
	if s.head.Since.IsZero() || r.Requested.Before(s.head.Since) {
		s.unrecorded[r.Selection] = laterTime(s.unrecorded[r.Selection], r.Requested)
	}
	return nil
}

func laterTime(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// selectionsOf returns the selections that include a stream.
func selectionsOf(stream string) []uint64 {
	all := []uint64{OfStream(stream)}
	for n := range len(stream) + 1 {
		all = append(all, OfPrefix(stream[:n]))
	}
	return all
}

// Of returns the searches that selected a stream.
func (s *Searches) Of(stream string) (found []*SearchRecord) {
	if len(s.records) == 0 {
		return nil
	}
	for _, selection := range selectionsOf(stream) {
		if r := s.records[selection]; r != nil {
			found = append(found, r)
		}
	}
	return found
}

// UnknownUntil returns the time of the newest erasure that may have selected a stream, and whose
// search is not stored. It is zero if there is none.
func (s *Searches) UnknownUntil(stream string) time.Time {
	until := s.head.Dropped
	if len(s.unrecorded) == 0 {
		return until
	}
	selections := selectionsOf(stream)
	if levels := strings.Split(stream, "/"); len(levels) > 1 { // a partition's name ends with TOPIC/NUMBER
		selections = append(selections, SelectionOf("topic", levels[len(levels)-2]))
	}
	for _, selection := range selections {
		until = laterTime(until, s.unrecorded[selection])
	}
	return until
}

// HasUnknownAfter reports whether UnknownUntil is after a time for any stream.
func (s *Searches) HasUnknownAfter(t time.Time) bool {
	return s.head.Dropped.After(t) || slices.ContainsFunc(slices.Collect(maps.Values(s.unrecorded)), t.Before)
}
