package topic

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// Prefix starts the stream names of all partitions. The zero value means that there are no topics.
type Prefix string

const (
	// DefaultPrefix is recorded unless the operator chooses another.
	DefaultPrefix Prefix = "topics/"
	// MaxName bounds a topic's name. A long prefix lowers the limit.
	MaxName         = 180
	partitionDigits = 5
	maxPrefix       = 64

	// PrefixKey is the state record whose value is the prefix. It never changes.
	PrefixKey = statetable.Kafka + "prefix"
	// TopicKeys is followed by a topic's name. While that state record exists, the auditor does not
	// forget the topic's streams.
	TopicKeys = statetable.Kafka + "topics/"
)

// The errors of names and prefixes.
var (
	ErrName   = errors.New("invalid topic name")
	ErrPrefix = errors.New("cannot use the topic prefix")
)

// CheckName returns ErrName unless a topic can have this name.
func (p Prefix) CheckName(name string) error {
	if p.allows(name) {
		return nil
	}
	return fmt.Errorf("%w %.200q: use 1 to %d letters, digits, dots, underscores and hyphens", ErrName, name, p.maxName())
}

func (p Prefix) maxName() int { return min(MaxName, segment.MaxStreamName-len(p)-1-partitionDigits) }

func (p Prefix) allows(name string) bool {
	if name == "" || name == "." || name == ".." || len(name) > p.maxName() {
		return false
	}
	return !strings.ContainsFunc(name, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '.' && c != '_' && c != '-'
	})
}

// Streams returns what the names of a topic's streams start with.
func (p Prefix) Streams(name string) string { return string(p) + name + "/" }

// Stream returns the stream of a partition.
func (p Prefix) Stream(name string, partition int32) string {
	return p.Streams(name) + strconv.Itoa(int(partition))
}

// Parse is the inverse of Stream. It reports false for a stream that cannot be a partition.
func (p Prefix) Parse(stream string) (name string, partition int32, ok bool) {
	rest, ok := strings.CutPrefix(stream, string(p))
	if !ok || p == "" {
		return "", 0, false
	}
	name, number, _ := strings.Cut(rest, "/")
	if number == "" || len(number) > partitionDigits || number[0] == '0' && number != "0" || !p.allows(name) {
		return "", 0, false
	}
	for _, c := range []byte(number) {
		if c < '0' || c > '9' {
			return "", 0, false
		}
		partition = 10*partition + int32(c-'0')
	}
	return name, partition, true
}

// Misnumbered returns the topic of a stream that is named like a partition, but with a number that
// none can have, such as 07 or -1.
func (p Prefix) Misnumbered(stream string) (name string, ok bool) {
	rest, ok := strings.CutPrefix(stream, string(p))
	if !ok || p == "" {
		return "", false
	}
	name, number, _ := strings.Cut(rest, "/")
	digits := strings.TrimPrefix(number, "-")
	isNumber := digits != "" && strings.Trim(digits, "0123456789") == ""
	return name, isNumber && p.allows(name) && !p.Has(stream)
}

// Has reports whether a stream is a partition, and its rows therefore have attributes.
func (p Prefix) Has(stream string) bool {
	_, _, ok := p.Parse(stream)
	return ok
}

// Check returns ErrPrefix unless p can be recorded.
func (p Prefix) Check() error {
	if segment.CheckStream(string(p)) != nil || len(p) > maxPrefix || !strings.HasSuffix(string(p), "/") {
		return fmt.Errorf("%w %.200q: --kafka-prefix must be a stream name of at most %d bytes that ends with a slash", ErrPrefix, p, maxPrefix)
	}
	return nil
}

// PrefixOf returns the only prefix under which a stream can be a partition, or "" if there is none.
func PrefixOf(stream string) Prefix {
	if stream == "" || stream[len(stream)-1]-'0' > 9 {
		return ""
	}
	number := max(strings.LastIndexByte(stream, '/'), 0)
	p := Prefix(stream[:strings.LastIndexByte(stream[:number], '/')+1])
	if len(p) > maxPrefix || !p.Has(stream) {
		return ""
	}
	return p
}
