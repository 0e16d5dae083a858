package resumed

import (
	"strconv"
	"strings"

	"github.com/strandline/strandline/segment"
)

// Separator precedes the refused sequence in a name.
const Separator = "/resumed-"

// Name returns the producer whose sequence 1 repeats a refused append, or "" if it would be too long.
func Name(producer string, refused uint64) string {
	name := producer + Separator + strconv.FormatUint(refused, 10)
	if len(name) > segment.MaxProducerName {
		return ""
	}
	return name
}

// Original returns the producer and sequence under which an append was first sent.
func Original(producer string, sequence uint64) (string, uint64) {
	i := strings.LastIndex(producer, Separator)
	if i <= 0 || sequence != 1 {
		return producer, sequence
	}
	refused, err := strconv.ParseUint(producer[i+len(Separator):], 10, 64)
	if err != nil || Name(producer[:i], refused) != producer {
		return producer, sequence
	}
	return producer[:i], refused
}
