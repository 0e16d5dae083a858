package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Topic is a Kafka topic. Each partition is a stream.
type Topic struct {
	Name       string `json:"topic"`
	Partitions int    `json:"partitions"`
	// Configs are the main Kafka configs, such as retention.ms, and all others that are set on the topic or for the cluster.
	Configs map[string]string `json:"configs,omitempty"`
	// Deleting means that a writer has yet to confirm the topic's deletion.
	Deleting bool `json:"deleting,omitempty"`
	// Details describes the partitions in order. Only DescribeTopic sets it.
	Details []TopicPartition `json:"details,omitempty"`
	// Defaults are the values of the configs that are not set. Only DescribeTopic sets it.
	Defaults map[string]string `json:"defaults,omitzero"`
	// ClusterDefaults are set for all topics, and apply unless the topic sets the config. Only DescribeTopic sets it.
	ClusterDefaults map[string]string `json:"cluster_defaults,omitempty"`
	// Import is zero unless the topic is or was imported from another cluster.
	Import TopicImport `json:"import,omitzero"`
	// Receipt is the ID of the receipt. Only PurgeTopic sets it.
	Receipt string `json:"receipt,omitempty"`
}

// TopicImport is the state that strandline topics import has given a topic.
type TopicImport struct {
	// Phase is "copying", "finished" or "abandoned". While it is "copying", producers are refused.
	Phase string `json:"phase"`
	// Source identifies the cluster and the topic that the records come from.
	Source  string    `json:"source"`
	Started time.Time `json:"started"`
}

// TopicPartition is where a partition is stored, and its offsets.
type TopicPartition struct {
	Stream string `json:"stream"`
	Shard  uint32 `json:"shard"`
	// Leader is the Kafka address of the shard's owner, if it has one.
	Leader string `json:"leader,omitempty"`
	// Start is the first offset, or -1 if that record is lost. End follows the last one that consumers can see.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// In a compacted topic, no key occurs twice before the offset Cleaned. Both are zero before the first cleaning.
	Cleaned   int64     `json:"cleaned,omitempty"`
	CleanedAt time.Time `json:"cleaned_at,omitzero"`
	// Records are those from Start to End, including any that were aborted or removed by compaction.
	Records int64 `json:"records,omitempty"`
	// Bytes is the size of the uploaded records before compression. Unpublished means that a writer may have more.
	Bytes       int64 `json:"bytes,omitempty"`
	Unpublished bool  `json:"unpublished,omitempty"`
	// SentBytes is the size of the uploaded records as they were sent, which retention.bytes limits.
	SentBytes int64 `json:"sent_bytes,omitempty"`
	// StoredBytes is their size in the bucket.
	StoredBytes int64 `json:"stored_bytes,omitempty"`
}

// TopicOptions configure a new topic. Zero values select the server's defaults.
type TopicOptions struct {
	Partitions int
	// Retention is an age, as in a RetentionRule. It needs the admin scope.
	Retention       string
	MaxMessageBytes int
	// Configs are further Kafka topic configs, as NAME=VALUE pairs separated by commas.
	Configs string
}

func topicPath(name string) string { return "/v1/topics/" + segmentOf(name) }

// Topics lists the topics by name.
func (c *Client) Topics(ctx context.Context) (topics []Topic, err error) {
	err = c.get(ctx, "list topics", "/v1/topics", nil, &topics)
	return topics, err
}

// DescribeTopic returns a topic with its partitions.
func (c *Client) DescribeTopic(ctx context.Context, name string) (t Topic, err error) {
	err = c.get(ctx, "describe topic "+strconv.Quote(name), topicPath(name), nil, &t)
	return t, err
}

// CreateTopic fails with the problem code topic-exists if the name is taken.
func (c *Client) CreateTopic(ctx context.Context, name string, o TopicOptions) (Topic, error) {
	q := url.Values{}
	if o.Partitions != 0 {
		q.Set("partitions", strconv.Itoa(o.Partitions))
	}
	if o.Retention != "" {
		q.Set("retention", o.Retention)
	}
	if o.MaxMessageBytes != 0 {
		q.Set("max_message_bytes", strconv.Itoa(o.MaxMessageBytes))
	}
	if o.Configs != "" {
		q.Set("configs", o.Configs)
	}
	return document[Topic](ctx, c, &call{op: "create topic " + strconv.Quote(name), method: http.MethodPut, path: topicPath(name), query: q, place: anywhere})
}

// TopicChange changes a topic. Zero values change nothing.
type TopicChange struct {
	// Partitions is the new total, which cannot be lower than the current one.
	Partitions int
	// Configs are set, as in TopicOptions.
	Configs string
	// Reset names the configs that return to their defaults, separated by commas.
	Reset string
}

// AlterTopic returns the changed topic. It needs the admin scope, and can be repeated after an error.
func (c *Client) AlterTopic(ctx context.Context, name string, change TopicChange) (Topic, error) {
	q := url.Values{}
	if change.Partitions != 0 {
		q.Set("partitions", strconv.Itoa(change.Partitions))
	}
	if change.Configs != "" {
		q.Set("configs", change.Configs)
	}
	if change.Reset != "" {
		q.Set("reset", change.Reset)
	}
	return document[Topic](ctx, c, &call{op: "alter topic " + strconv.Quote(name), method: http.MethodPost, path: topicPath(name), query: q, place: anywhere})
}

// DeleteTopic permanently deletes a topic, its records and its committed offsets. The problem code
// topic-deleting means that the writers will finish that later.
func (c *Client) DeleteTopic(ctx context.Context, name string) error {
	_, err := c.do(ctx, &call{op: "delete topic " + strconv.Quote(name), method: http.MethodDelete, path: topicPath(name), place: anywhere})
	return err
}

// PurgeTopic is DeleteTopic, and also schedules the removal of the records from storage, as Purge does.
// It works on a topic that is already deleted. The reference is stored in the receipt, and may be empty.
func (c *Client) PurgeTopic(ctx context.Context, name, reference string) (Topic, error) {
	q := DeleteOptions{Purge: true, Reference: reference}.query()
	return document[Topic](ctx, c, &call{op: "purge topic " + strconv.Quote(name), method: http.MethodDelete, path: topicPath(name), query: q, place: anywhere})
}
