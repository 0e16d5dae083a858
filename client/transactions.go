package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Transaction is an open Kafka transaction.
type Transaction struct {
	// ID is the producer's transactional ID. Number tells its transactions apart.
	ID         string `json:"id"`
	Number     uint64 `json:"number,string"`
	ProducerID int64  `json:"producer_id,string"`
	Epoch      int16  `json:"epoch"`
	// Started and AgeSeconds are by the catalog's clock.
	Started        time.Time `json:"started"`
	AgeSeconds     float64   `json:"age_seconds"`
	TimeoutSeconds float64   `json:"timeout_seconds"`
	// Partitions are by topic. Groups are the consumer groups whose offsets it commits.
	Partitions map[string][]int32 `json:"partitions"`
	Groups     []string           `json:"groups,omitempty"`
}

// Transactions lists the open Kafka transactions, oldest first. Unless id is empty, it returns only
// that transactional ID's, or fails with the problem code no-such-transaction.
func (c *Client) Transactions(ctx context.Context, id string) (open []Transaction, err error) {
	op := "list transactions"
	if id != "" {
		op = "find the transaction of " + strconv.Quote(id)
	}
	err = c.get(ctx, op, "/v1/transactions", url.Values{"id": {id}}, &open)
	return open, err
}

// AbortTransaction permanently discards an open transaction's records and offsets. It needs the
// admin scope. The problem code no-such-transaction means that it has already ended, either way.
// Number 0 aborts whichever transaction the ID has open, so such a call is not safe to repeat.
func (c *Client) AbortTransaction(ctx context.Context, id string, number uint64) error {
	q := url.Values{"id": {id}, "number": {strconv.FormatUint(number, 10)}}
	if number == 0 {
		q.Set("number", "current")
	}
	_, err := c.do(ctx, &call{op: "abort the transaction of " + strconv.Quote(id), method: http.MethodDelete, path: "/v1/transactions", query: q, place: anywhere})
	return err
}

func (c *Client) reportOpenTransaction(q *call, in *lines) {
	if !in.open && in.a.header.Get("Strandline-Open-Transaction") != "true" {
		return
	}
	if !c.warnedOpen.Swap(true) {
		c.log.Warn("recent rows may be missing: the read stopped at an open Kafka transaction", "op", q.op)
	}
	if c.cfg.OnOpenTransaction != nil {
		c.cfg.OnOpenTransaction(q.op)
	}
}
