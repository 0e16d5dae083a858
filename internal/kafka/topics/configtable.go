package topics

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// The configs that have an effect.
const (
	cleanupConfig        = topic.PolicyConfig
	maxMessageConfig     = "max.message.bytes"
	retentionConfig      = topic.RetentionConfig
	retentionBytesConfig = "retention.bytes"
	timeTypeConfig       = topic.TimeTypeConfig
	timeAfterConfig      = topic.TimeAfterConfig
	timeBeforeConfig     = "message.timestamp.before.max.ms"
	timeDifferenceConfig = topic.TimeDifferenceConfig
)

const (
	// defaultMaxMessageBytes is Kafka's, which the clients' own defaults fit.
	defaultMaxMessageBytes = 1<<20 + 12
	logAppendTime          = topic.LogAppendTime
	unlimited              = "9223372036854775807"
)

// ConfigType has Kafka's numbers.
type ConfigType int8

// The types of config values.
const (
	Boolean ConfigType = 1
	String  ConfigType = 2
	Int     ConfigType = 3
	Long    ConfigType = 5
	Double  ConfigType = 6
	List    ConfigType = 7
)

// configSpec defines a topic config.
type configSpec struct {
	values   configValues
	fallback string
	broker   string // the broker config that has its default, if any
}

// configs are those that Kafka 4.3 describes. Two defaults differ from Kafka's, which would delete
// or refuse records: retention.ms and message.timestamp.after.max.ms.
var configs = map[string]configSpec{
	cleanupConfig:        {configValues{List, "delete, compact or compact,delete", parsePolicy}, "delete", "log.cleanup.policy"},
	maxMessageConfig:     {ints(0, math.MaxInt32), strconv.Itoa(defaultMaxMessageBytes), "message.max.bytes"},
	retentionConfig:      {longs(-1), "-1", "log.retention.ms"},
	retentionBytesConfig: {byteLimits(), "-1", "log.retention.bytes"},
	timeTypeConfig:       {oneOf("CreateTime", logAppendTime), "CreateTime", "log.message.timestamp.type"},
	timeAfterConfig:      {longs(0), unlimited, "log.message.timestamp.after.max.ms"},
	timeBeforeConfig:     {longs(0), unlimited, "log.message.timestamp.before.max.ms"},

	topic.DeleteRetentionConfig: {longs(0), "86400000", "log.cleaner.delete.retention.ms"},
	topic.MinLagConfig:          {longs(0), "0", "log.cleaner.min.compaction.lag.ms"},
	topic.MaxLagConfig:          {longs(1), unlimited, "log.cleaner.max.compaction.lag.ms"},
	topic.DirtyRatioConfig:      {configValues{Double, "0 to 1", parseRatio}, "0.5", "log.cleaner.min.cleanable.ratio"},

	"compression.gzip.level":                  {configValues{Int, "1 to 9, or -1", parseGzipLevel}, "-1", "compression.gzip.level"},
	"compression.lz4.level":                   {ints(1, 17), "9", "compression.lz4.level"},
	compressionConfig:                         {oneOf("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"), "producer", "compression.type"},
	"compression.zstd.level":                  {ints(-1<<17, 22), "3", "compression.zstd.level"},
	"file.delete.delay.ms":                    {longs(0), "60000", "log.segment.delete.delay.ms"},
	"flush.messages":                          {longs(1), unlimited, "log.flush.interval.messages"},
	"flush.ms":                                {longs(0), unlimited, "log.flush.interval.ms"},
	"follower.replication.throttled.replicas": {replicas, "", ""},
	"index.interval.bytes":                    {ints(0, math.MaxInt32), "4096", "log.index.interval.bytes"},
	"leader.replication.throttled.replicas":   {replicas, "", ""},
	"local.retention.bytes":                   {longs(-2), "-2", "log.local.retention.bytes"},
	"local.retention.ms":                      {longs(-2), "-2", "log.local.retention.ms"},
	"min.insync.replicas":                     {ints(1, math.MaxInt32), "1", "min.insync.replicas"},
	"preallocate":                             {booleans, "false", "log.preallocate"},
	"remote.log.copy.disable":                 {booleans, "false", ""},
	"remote.log.delete.on.disable":            {booleans, "false", ""},
	"remote.storage.enable":                   {booleans, "false", ""},
	"segment.bytes":                           {ints(14, math.MaxInt32), "1073741824", "log.segment.bytes"}, // the minimum of Kafka 3
	"segment.index.bytes":                     {ints(4, math.MaxInt32), "10485760", "log.index.size.max.bytes"},
	"segment.jitter.ms":                       {longs(0), "0", "log.roll.jitter.ms"},
	"segment.ms":                              {longs(1), "604800000", "log.roll.ms"},
	"unclean.leader.election.enable":          {booleans, "false", "unclean.leader.election.enable"},
}

// unlistedConfigs are described only where they are set. They are internal, or only Kafka 3 or Strandline has them.
var unlistedConfigs = map[string]configSpec{
	timeDifferenceConfig:            {longs(0), unlimited, ""},
	protectionConfig:                {booleans, "false", protectionConfig},
	"internal.segment.bytes":        {values: ints(math.MinInt32, math.MaxInt32)},
	"message.downconversion.enable": {values: booleans},
	"message.format.version":        {values: matching(String, "a Kafka version such as 3.0-IV1", `\d+(\.\d+)+(-IV\d+)?`)},
}

func specOf(name string) (spec configSpec, known bool) {
	if spec, known = configs[name]; !known {
		spec, known = unlistedConfigs[name]
	}
	return spec, known
}

// configValues is the values that a config accepts.
type configValues struct {
	kind   ConfigType
	advice string
	// parse takes trimmed text, and returns it as Kafka prints it.
	parse func(string) (canonical string, ok bool)
}

var (
	replicas = matching(List, "* or a list of PARTITION:BROKER", `\*|(\d+:\d+)?(,(\d+:\d+)?)*`)
	booleans = configValues{Boolean, "true or false", func(text string) (string, bool) {
		text = strings.ToLower(text)
		return text, text == "true" || text == "false"
	}}
)

func ints(least, most int64) configValues {
	return configValues{Int, fmt.Sprintf("a whole number from %d to %d", least, most), func(text string) (string, bool) {
		n, err := strconv.ParseInt(text, 10, 64)
		return strconv.FormatInt(n, 10), err == nil && least <= n && n <= most
	}}
}

func byteLimits() configValues {
	v := longs(math.MinInt64)
	v.advice = "a number of bytes without a unit, or -1 for no limit"
	return v
}

func longs(least int64) configValues {
	v := ints(least, math.MaxInt64)
	v.kind = Long
	return v
}

func oneOf(words ...string) configValues {
	return configValues{String, "one of " + strings.Join(words, ", "), func(text string) (string, bool) { return text, slices.Contains(words, text) }}
}

func matching(kind ConfigType, advice, pattern string) configValues {
	valid := regexp.MustCompile("^(" + pattern + ")$")
	return configValues{kind, advice, func(text string) (string, bool) {
		text = strings.Join(splitList(text), ",")
		return text, valid.MatchString(text)
	}}
}

func splitList(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		items = append(items, strings.TrimSpace(item))
	}
	return items
}

func parsePolicy(text string) (string, bool) {
	var policies []string
	for _, p := range splitList(text) {
		if p != "delete" && p != "compact" {
			return "", text == ""
		} else if !slices.Contains(policies, p) {
			policies = append(policies, p)
		}
	}
	return strings.Join(policies, ","), true
}

func parseGzipLevel(text string) (string, bool) {
	text, ok := ints(-1, 9).parse(text)
	return text, ok && text != "0"
}

// parseRatio follows Java's notation.
func parseRatio(text string) (string, bool) {
	if text == "NaN" {
		return text, true
	}
	if last := len(text) - 1; last > 0 && strings.ContainsAny(text[last:], "dDfF") {
		text = text[:last]
	}
	f, err := strconv.ParseFloat(text, 64)
	digits, exponent := strconv.FormatFloat(f, 'f', -1, 64), ""
	if 0 < f && f < 0.001 {
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(f, 'E', -1, 64), "E-")
		exponent = "E-" + strings.TrimLeft(exponent, "0")
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	return digits + exponent, err == nil && 0 <= f && f <= 1
}
