package broker

import (
	"context"
	"errors"
)

var errOwnerFrozen = errors.New("it does not respond")

// sendDelete sends a delete unless its owner is frozen. A delete that waits at a frozen owner may run
// when that resumes, so the request could neither continue elsewhere nor report success.
func (p *peers) sendDelete(whileOwner context.Context, owner string, send func(context.Context, string) error) error {
	if p.frozen(whileOwner, owner) {
		return &UnreachableError{Owner: owner, Cause: errOwnerFrozen}
	}
	err := send(whileOwner, owner)
	if failed, ok := errors.AsType[*UnreachableError](err); ok {
		failed.deletes = true
	}
	return err
}

// frozen reports whether an owner leaves a probe unanswered. One that is shutting down refuses it instead.
func (p *peers) frozen(whileOwner context.Context, owner string) bool {
	probing, cancel := context.WithTimeout(whileOwner, max(p.broker.HoldLimit(), probeTime))
	defer cancel()
	return !p.remote.Responds(probing, owner) && probing.Err() != nil
}
