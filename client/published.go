package client

import "errors"

const publishedParameter = "published"

// incompleteError is a server's ErrUnpublished for a read.
type incompleteError struct{ error }

func (e incompleteError) Unwrap() []error { return []error{e.error, ErrIncomplete} }

func markIncomplete(err error) error {
	if errors.Is(err, ErrUnpublished) {
		return incompleteError{err}
	}
	return err
}
