package segment

import (
	"strconv"
	"strings"
)

// ResumedSeparator precedes the refused sequence in a name.
const ResumedSeparator = "/resumed-"

// ResumedProducer returns the producer whose sequence 1 repeats a refused append, or "" if it would be too long.
// The name records which append was refused, so that salvage can recognise that append in the log.
func ResumedProducer(producer string, refused uint64) string {
	name := producer + ResumedSeparator + strconv.FormatUint(refused, 10)
	if len(name) > MaxProducerName {
		return ""
	}
	return name
}

// OriginalProducer returns the producer and sequence under which an append was first sent.
func OriginalProducer(producer string, sequence uint64) (string, uint64) {
	i := strings.LastIndex(producer, ResumedSeparator)
	if i <= 0 || sequence != 1 {
		return producer, sequence
	}
	refused, err := strconv.ParseUint(producer[i+len(ResumedSeparator):], 10, 64)
	if err != nil || ResumedProducer(producer[:i], refused) != producer {
		return producer, sequence
	}
	return producer[:i], refused
}
