package importer

import (
	"math"
	"strconv"
	"strings"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

const (
	unlimited = "9223372036854775807"
	// redpandaUnlimited is the longest duration that Redpanda can store, and its default for no limit.
	redpandaUnlimited = "9223372036854"
	// redpandaIDPrefix starts the ID of every Redpanda cluster.
	redpandaIDPrefix = "redpanda."
)

// kafkaValue translates a value that Redpanda reports. Kafka never reports any of these, so it applies
// to every source. Redpanda prints -1 for a disabled setting, and its sizes are unsigned.
func kafkaValue(name string, c config) string {
	signed, _ := strconv.ParseFloat(c.value, 64) // both are 0 for other text
	size, _ := strconv.ParseUint(c.value, 10, 64)
	disabled := signed < 0
	switch name {
	case "compression.type":
		if c.value == "none" {
			return "uncompressed"
		}
	case topic.PolicyConfig:
		if c.value == "none" {
			return ""
		}
	case topic.DeleteRetentionConfig, topic.MaxLagConfig, topic.TimeAfterConfig, timeBeforeConfig, "segment.ms", "flush.ms":
		if disabled || c.builtIn && c.value == redpandaUnlimited {
			return unlimited
		}
	case topic.DirtyRatioConfig:
		if disabled {
			return "0.5" // Kafka's default; 0 would rewrite a partition for each new record
		}
	case topic.RetentionConfig:
		if disabled {
			return "-1"
		}
	case "retention.bytes":
		if size > math.MaxInt64 {
			return "-1"
		}
	case maxMessageConfig, "segment.bytes":
		if size > math.MaxInt32 {
			return strconv.Itoa(math.MaxInt32)
		}
	}
	return c.value
}

// correctRetentionOrigin undoes Redpanda's habit of describing its cluster's settings as built in. A
// retention of forever was chosen by somebody there, so the copy needs a rule that protects it.
func (c configs) correctRetentionOrigin(clusterID string) {
	retention, listed := c[topic.RetentionConfig]
	if listed && strings.HasPrefix(clusterID, redpandaIDPrefix) {
		retention.builtIn = false
		c[topic.RetentionConfig] = retention
	}
}

// sameValue ignores the spellings that the target normalises, which would otherwise be set again in every refresh.
func sameValue(a, b string) bool { return normalised(a) == normalised(b) }

func normalised(value string) string {
	value = strings.ReplaceAll(value, " ", "")
	if n, err := strconv.ParseInt(value, 10, 64); err == nil {
		return strconv.FormatInt(n, 10)
	}
	if f, err := strconv.ParseFloat(value, 64); err == nil {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return strings.ToLower(value)
}
