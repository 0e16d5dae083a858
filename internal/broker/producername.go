package broker

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"strings"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// plainNameBytes is the longest name that is stored unchanged after a namespace. It leaves space
// for the suffixes of a resumed producer.
const plainNameBytes = 100

// storedProducer returns the name under which a shard remembers a producer. Only the shard's owner
// applies it, from the token that the request was forwarded with.
func storedProducer(namespace, name string) string {
	if namespace == "" || segment.CheckProducer(name) != nil { // the writer reports an invalid name
		return name
	}
	// The suffixes stay readable, because salvage finds the original producer by them.
	first, _, _ := strings.Cut(name, segment.ResumedSeparator)
	stored := name
	if len(first) > plainNameBytes {
		stored = shortName(first) + name[len(first):]
	}
	if len(namespace)+len(stored) > segment.MaxProducerName {
		stored = shortName(name)
	}
	return namespace + stored
}

func shortName(name string) string {
	sum := sha256.Sum256([]byte(name))
	return "~h" + base64.RawURLEncoding.EncodeToString(sum[:18])
}

// withCallersName restores the caller's own name for its producer in an error, which advises a
// new name derived from it.
func withCallersName(err error, name string) error {
	if refused, ok := errors.AsType[*localtier.SequenceError](err); ok && refused.Producer != name {
		renamed := *refused
		renamed.Producer = name
		return &renamed
	}
	return err
}
