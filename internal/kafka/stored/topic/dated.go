package topic

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// The configs of timestamps that retention depends on.
const (
	TimeTypeConfig       = "message.timestamp.type"
	TimeAfterConfig      = "message.timestamp.after.max.ms"
	TimeDifferenceConfig = "message.timestamp.difference.max.ms"
	// LogAppendTime is a value of TimeTypeConfig.
	LogAppendTime = "LogAppendTime"
)

// isDated reports whether configs explicitly allow timestamps in the future. Retention then waits for
// them, as in Kafka. It does not by default, or one wrong timestamp would keep a partition forever.
func isDated(configs map[string]string) bool {
	if configs[TimeTypeConfig] == LogAppendTime {
		return false
	}
	return cmp.Or(configs[TimeAfterConfig], configs[TimeDifferenceConfig], "0") != "0"
}

// DatedStreams returns the partitions whose records expire only once their timestamps are old enough too.
// unreadable has an error for the stream prefix of each topic whose record cannot be decoded.
func DatedStreams(ctx context.Context, state catalog.StateStore) (streams []string, unreadable map[string]error, _ error) {
	prefix, err := LoadPrefix(ctx, state)
	if err != nil || prefix == "" {
		return nil, nil, err
	}
	records, defaults, err := List(ctx, state)
	if err != nil {
		return nil, nil, fmt.Errorf("list the topics: %w", err)
	}
	unreadable = map[string]error{}
	for _, r := range records {
		var t struct {
			Partitions int32             `json:"partitions"`
			Configs    map[string]string `json:"configs"`
		}
		if err := statetable.Decode(r, &t); err != nil {
			unreadable[prefix.Streams(strings.TrimPrefix(r.Key, TopicKeys))] = err
			continue
		}
		if !isDated(defaults.Effective(t.Configs)) {
			continue
		}
		for i := range t.Partitions {
			streams = append(streams, prefix.Stream(strings.TrimPrefix(r.Key, TopicKeys), i))
		}
	}
	return streams, unreadable, nil
}
