package client

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
)

const publishedParameter = "published"

// dropPublished reports whether to retry without that parameter. Servers up to 0.6.0 refuse it, and
// need no owner anyway.
func dropPublished(query url.Values, err error) bool {
	p, ok := errors.AsType[*Problem](err)
	if !ok || p.Status != http.StatusBadRequest || !query.Has(publishedParameter) {
		return false
	}
	if !strings.Contains(p.Detail, `no such parameter "`+publishedParameter+`"`) {
		return false
	}
	query.Del(publishedParameter)
	return true
}

// incompleteError is a server's ErrUnpublished for a read.
type incompleteError struct{ error }

func (e incompleteError) Unwrap() []error { return []error{e.error, ErrIncomplete} }

func markIncomplete(err error) error {
	if errors.Is(err, ErrUnpublished) {
		return incompleteError{err}
	}
	return err
}
