package users_test

import (
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/users"
)

func (w *writer) alter(c users.CredentialChange) {
	w.x.T.Helper()
	w.x.Must(sitetest.Must(w.AlterCredentials(w.x.T.Context(), []users.CredentialChange{c}))(w.x.T)[c.User])
}

func TestRepeatedRequestsWriteNothing(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w := start(x)
		w.grant()
		countEvents := func() int { return len(sitetest.Must(x.Cat.AuditRows(t.Context(), 0, 0))(t)) }
		entry, events := lastJournalKey(x), countEvents()
		w.grant()
		if lastJournalKey(x) != entry || countEvents() != events {
			t.Errorf("the journal went from %s to %s, and the events from %d to %d", entry, lastJournalKey(x), events, countEvents())
		}
	})
}

func TestStaleCatalogCannotConfirmAnUnchangedCredential(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		a, b := start(x), start(x)
		a.grant()
		restore := backUp(x)
		b.alter(password("alice", "new"))
		restore()
		x.Want(sitetest.ErrOf(a.AlterCredentials(t.Context(), []users.CredentialChange{password("alice", "old")})), catalog.ErrRolledBack)
	})
}

func TestOtherWritersTellARecreatedCredentialFromAReplacedOne(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		a, b, next := start(x), start(x), password("alice", "new")
		lineageAfter := func(changes ...users.CredentialChange) uint64 {
			for _, c := range changes {
				a.alter(c)
			}
			time.Sleep(reach)
			return b.stack.Broker.Directory().Current().Credentials[next.CredentialID].Lineage
		}
		created, replaced := lineageAfter(password("alice", "old")), lineageAfter(next)
		recreated := lineageAfter(users.CredentialChange{CredentialID: next.CredentialID, Delete: true}, next)
		if created == 0 || replaced != created || recreated == created {
			t.Errorf("the lineage is %d, then %d when replaced, and %d when recreated", created, replaced, recreated)
		}
	})
}
