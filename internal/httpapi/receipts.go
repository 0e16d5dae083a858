package httpapi

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"time"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/erasure"
)

// notCovered lists the places that no receipt covers.
func notCovered() []string {
	return []string{
		"Backups. They keep the rows after the receipt is complete, for up to the backup's --keep, plus the time between two snapshots, plus about a day.",
		"Exported files, and other copies that readers have made.",
		"Quarantines: the directories that a takeover has left on a writer's disk, until you delete them with strandline quarantine rm. A salvage does not delete them.",
		"The disks of stopped writers, until those writers run again.",
	}
}

type receiptPage struct {
	Receipts []sdk.Receipt `json:"receipts"`
	// Next is the value of after for the next page, and empty on the last one.
	Next string `json:"next,omitempty"`
}

func receiptOut(r *erasure.Receipt, now time.Time) sdk.Receipt {
	out := sdk.Receipt{
		ID: r.ID, Reference: r.Reference, Kind: string(r.Kind), RequestedBy: cmp.Or(r.RequestedBy, "anonymous"), RequestedAt: r.Requested.UTC(),
		Rows: r.Rows, RowsEstimated: r.RowsEstimated, Superseded: r.Superseded, Unchecked: r.Unchecked, Streams: r.Streams,
		Deadline: r.Deadline.UTC(), State: string(r.State), Overdue: r.Overdue(now), CheckedAt: r.Checked.UTC(),
		Buckets: r.Buckets, Caveats: r.Caveats, NotCovered: notCovered(),
		LimitedTo: r.Coverage.LimitedTo, ResolvedBy: r.Coverage.ResolvedBy,
	}
	if r.State == erasure.Complete {
		out.CompletedAt = r.Completed.UTC()
	}
	if review := r.Coverage.Review; review.Rows > 0 {
		out.Review = &sdk.ReceiptReview{By: cmp.Or(review.By, "anonymous"), At: review.At.UTC(), Rows: review.Rows}
	}
	for _, reason := range slices.Concat(r.Reasons, r.Gaps()) {
		out.Reasons = append(out.Reasons, sdk.ReceiptReason(reason))
	}
	return out
}

// findReceipts sets the challenge itself, because the guard admits every scope to these routes.
func (s *server) findReceipts(w http.ResponseWriter, r *http.Request, q broker.ReceiptQuery) (broker.ReceiptPage, error) {
	page, err := s.session(w, r).Receipts(r.Context(), q)
	if errors.Is(err, access.ErrForbidden) {
		w.Header().Set("WWW-Authenticate", `Bearer realm="strandline", error="insufficient_scope", scope="read"`)
	}
	return page, err
}

func (s *server) listReceipts(w http.ResponseWriter, r *http.Request) (receiptPage, error) {
	q, out := r.URL.Query(), receiptPage{Receipts: []sdk.Receipt{}}
	limit, err := limitOf(q.Get("limit"), DefaultPage, MaxPage)
	if err != nil {
		return out, err
	}
	query := broker.ReceiptQuery{Reference: q.Get("reference"), State: q.Get("state"), After: q.Get("after"), Limit: limit}
	page, err := s.findReceipts(w, r, query)
	if err != nil {
		return out, err
	}
	for i := range page.Receipts {
		out.Receipts = append(out.Receipts, receiptOut(&page.Receipts[i], page.Now))
		if page.More {
			out.Next = page.Receipts[i].ID
		}
	}
	return out, nil
}

func (s *server) getReceipt(w http.ResponseWriter, r *http.Request) (sdk.Receipt, error) {
	page, err := s.findReceipts(w, r, broker.ReceiptQuery{ID: r.PathValue("id"), Limit: 1})
	if err != nil {
		return sdk.Receipt{}, err
	}
	return receiptOut(&page.Receipts[0], page.Now), nil
}
