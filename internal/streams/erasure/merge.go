package erasure

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/catalog/statetable"
)

// Merge adds the erasures of a later state of a deployment to an earlier one: their positions, searches
// and receipts. It omits the receipts of purges, whose rows the earlier state still has, and all progress,
// so call Reopen before an auditor uses the result. It can be repeated.
func Merge(state, later map[string][]byte) error {
	for key, value := range later {
		if IsMaskKey(key) && !IsOutdated(key, value, state[key]) {
			state[key] = value
		}
	}
	if err := mergeSearches(state, later); err != nil {
		return err
	}
	return mergeReceipts(state, later)
}

func mergeSearches(state, later map[string][]byte) error {
	have, err := SearchesOf(state)
	if err != nil {
		return err
	}
	add, err := SearchesOf(later)
	if err != nil {
		return err
	}
	if add.head.Since.IsZero() {
		return nil
	}
	for selection, r := range add.records {
		if earlier := have.records[selection]; earlier != nil {
			if !r.At.After(earlier.At) {
				continue
			}
			for _, key := range earlier.pageKeys() {
				delete(state, key)
			}
		}
		have.records[selection] = r
		copyKeys(state, later, append(r.pageKeys(), searchRecordKey(selection))...)
	}
	head := searchHead{Since: add.head.Since, Records: len(have.records), Dropped: laterTime(have.head.Dropped, add.head.Dropped)}
	for _, r := range have.records {
		head.Bytes += r.Bytes
	}
	state[searchHeadKey], err = json.Marshal(head)
	return err
}

func copyKeys(state, later map[string][]byte, keys ...string) {
	for _, key := range keys {
		if value, exists := later[key]; exists {
			state[key] = value
		}
	}
}

// mergeReceipts replaces a receipt with all its records, unless a newer request has continued it in the state.
func mergeReceipts(state, later map[string][]byte) error {
	taken := map[string]bool{}
	for key, value := range later {
		if !strings.HasPrefix(key, receiptKeys) {
			continue
		}
		var r, have Receipt
		if json.Unmarshal(value, &r) != nil {
			return statetable.Unreadable(key)
		}
		isCurrent := json.Unmarshal(state[key], &have) == nil && have.Deadline.After(r.Deadline)
		if r.Kind != KindErase || isCurrent {
			continue
		}
		taken[r.ID] = true
		// IDs sort by time.
		if repeat := r.repeatKey(); r.Reference != "" && string(state[repeat]) < r.ID {
			state[repeat] = []byte(r.ID)
		}
	}
	isTaken := func(key string) bool {
		return IsReceiptKey(key) && slices.ContainsFunc(strings.Split(key, "/"), func(id string) bool { return taken[id] })
	}
	maps.DeleteFunc(state, func(key string, _ []byte) bool { return isTaken(key) })
	for key, value := range later {
		if isTaken(key) {
			state[key] = value
		}
	}
	return nil
}

// IsMerged reports whether Merge reads a record.
func IsMerged(key string) bool {
	return IsMaskKey(key) || IsReceiptKey(key) || strings.HasPrefix(key, searchKeys)
}
