package topic

import (
	"encoding/hex"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// A group's offsets in a topic are in a main record, and in pages that override it for the partitions
// that they have. Release 0.3.0 reads only the main record.
const (
	// CommitKeys is followed by a group in hex, a slash and a topic.
	CommitKeys = statetable.Kafka + "offsets/"
	// CommitPage is how many partitions share a page.
	CommitPage = 32

	// These sort before every character of a name, so a topic's pages follow its main record.
	pageMark, afterPages = "#", "$"
)

// Commits is a main record or a page.
type Commits struct {
	// TopicID keeps the offsets from applying to a later topic of the same name.
	TopicID    string                    `json:"topic_id"`
	Partitions map[int32]CommittedOffset `json:"partitions"`
}

// CommittedOffset is where a group continues in a partition.
// The JSON names are short, so that 10,000 partitions fit one record.
type CommittedOffset struct {
	Offset      int64  `json:"o"`
	LeaderEpoch int32  `json:"e"`
	Metadata    []byte `json:"m,omitempty"`
	// Order is zero unless the group has used transactions. Of two commits, the one with the higher
	// Order was requested later, and wins.
	Order int64 `json:"s,omitempty"`
	// Transaction is the txn.Number that committed the offset, or zero.
	Transaction uint64 `json:"t,omitempty"`
	// Plain is the last offset that was committed outside a transaction, if a transaction has replaced it.
	Plain *int64 `json:"p,omitempty"`
}

// CommitKey returns the key of a main record. Without a name, it is the prefix of all of a group's keys.
func CommitKey(group, name string) string {
	return CommitKeys + hex.EncodeToString([]byte(group)) + "/" + name
}

// CommitPageKey returns the key of a partition's page.
func CommitPageKey(mainKey string, partition int32) string {
	return mainKey + pageMark + strconv.Itoa(int(partition/CommitPage))
}

// AfterCommitPages returns where a listing continues after a main record and its pages.
func AfterCommitPages(mainKey string) string { return mainKey + afterPages }

// IsCommitPage reports whether any key is that of a page.
func IsCommitPage(key string) bool {
	return strings.HasPrefix(key, CommitKeys) && strings.Contains(key, pageMark)
}

// SplitCommitKey returns the group and the topic of a main record or a page.
func SplitCommitKey(key string) (group, name string) {
	key, _, _ = strings.Cut(key, pageMark)
	encoded, name, _ := strings.Cut(strings.TrimPrefix(key, CommitKeys), "/")
	decoded, _ := hex.DecodeString(encoded) // only CommitKey forms these keys
	return string(decoded), name
}

// DecodeCommits reports false for an unreadable record.
func DecodeCommits(value []byte) (c Commits, ok bool) {
	err := json.Unmarshal(value, &c)
	return c, err == nil && c.Partitions != nil
}

// Put returns the change that stores c, or deletes it if it is empty.
func (c Commits) Put(key string) catalog.StateChange {
	change := catalog.StateChange{Key: key, Delete: len(c.Partitions) == 0, Expect: catalog.AnyVersion}
	if !change.Delete {
		change.Value, _ = json.Marshal(c) // no field can fail to encode
	}
	return change
}
