package httpapi

import (
	"errors"

	sdk "github.com/strandline/strandline/client"
)

// ClientError returns the error that package client gets for a failure of the broker.
func ClientError(err error) *sdk.Problem {
	p := problemOf(err)
	out := &sdk.Problem{
		Status: p.Status, Code: p.Code, Title: p.Title, Detail: p.Detail, Owner: p.Owner, First: p.First, From: p.From,
		Forked: p.Forked, Expect: p.Expect, Current: p.Current, Durable: (*sdk.Durable)(p.Durable),
	}
	if errors.Is(out, sdk.ErrUnavailable) {
		out.RetryAfter = retryAfter(err)
	}
	return out
}
