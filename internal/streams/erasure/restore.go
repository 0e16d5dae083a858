package erasure

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/strandline/strandline/internal/catalog/statetable"
)

// IsMaskKey reports whether a key is that of the head or a page.
func IsMaskKey(key string) bool { return key == HeadKey || strings.HasPrefix(key, PageKeys) }

// IsOutdated reports whether a recovered value of the head or a page is an earlier version of the one
// that was recovered before it. have is nil if there was none.
func IsOutdated(key string, value, have []byte) bool {
	if key != HeadKey {
		return IsMaskKey(key) && len(value) < len(have) && bytes.HasPrefix(have, value)
	}
	var head, known Head
	if json.Unmarshal(value, &head) != nil || json.Unmarshal(have, &known) != nil {
		return false
	}
	return head.Serial < known.Serial || head.Serial == known.Serial && head.Dropped.Before(known.Dropped)
}

// Restore makes the head among recovered state records agree with their pages. It never lowers the
// serial or the time of the last drop.
func Restore(state map[string][]byte) error {
	var head Head
	value, exists := state[HeadKey]
	if exists && json.Unmarshal(value, &head) != nil {
		return statetable.Unreadable(HeadKey)
	}
	head.Bytes = 0
	for key, page := range state {
		if !strings.HasPrefix(key, PageKeys) {
			continue
		}
		newest, err := newestEntry(key, page)
		if err != nil {
			return err
		}
		exists = true
		head.Serial = max(head.Serial, newest.Serial)
		head.Bytes += int64(len(page))
	}
	if !exists {
		return nil
	}
	value, err := json.Marshal(head)
	if err != nil {
		return err
	}
	state[HeadKey] = value
	return nil
}
