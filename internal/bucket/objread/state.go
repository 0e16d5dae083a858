package objread

import (
	"errors"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// State is what a read showed about one copy of an object, or about all of them.
type State string

// The states. Unreachable covers every failure that is no verdict on the stored bytes, including
// a denied or cancelled request.
const (
	Intact      State = "intact"
	Missing     State = "missing"
	Corrupt     State = "corrupt"
	Replaced    State = "replaced" // another valid segment has the slot's key
	Unreachable State = "unreachable"
)

// StateOf classifies the result of a read.
func StateOf(err error) State {
	switch {
	case err == nil:
		return Intact
	case isInconclusive(err):
		return Unreachable
	case errors.Is(err, errReplaced):
		return Replaced
	case segment.IsStructural(err), errors.Is(err, objstore.ErrCorrupt):
		return Corrupt
	case errors.Is(err, objstore.ErrRange): // the object is shorter than its ref or footer says
		return Corrupt
	case errors.Is(err, objstore.ErrNotFound):
		return Missing
	}
	return Unreachable
}

// IsDamaged reports whether the object is corrupt or replaced.
func IsDamaged(err error) bool {
	state := StateOf(err)
	return state == Corrupt || state == Replaced
}

// IsLost reports whether the object is missing, corrupt or replaced.
func IsLost(err error) bool {
	state := StateOf(err)
	return state != Intact && state != Unreachable
}

// Confirm repeats a read that found damage, because a proxy or a disk can garble one response.
func Confirm(read func() error) error {
	if err := read(); !IsDamaged(err) {
		return err
	}
	return read()
}

// inconclusiveError is no verdict on an object, whatever the kind of its cause.
type inconclusiveError struct{ error }

func (e inconclusiveError) Unwrap() error { return e.error }

func isInconclusive(err error) bool {
	_, marked := errors.AsType[inconclusiveError](err)
	return marked || errors.Is(err, objstore.ErrUnavailable) || errors.Is(err, objstore.ErrAmbiguous)
}
