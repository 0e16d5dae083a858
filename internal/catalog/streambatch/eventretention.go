package streambatch

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
)

// Every catalog keeps the newest catalog.AuditKept events. Of the older ones it keeps the newest
// IncidentsKept of each of KeptKinds, so that only its own kind can displace such an event.
const (
	IncidentsKept = 10_000
	// A write checks only the events that have just become old, and checkMargin more for concurrent
	// writes. Once in fullCheckEvery events it checks all old ones, which is what expires incidents.
	checkMargin    = 32
	fullCheckEvery = 1000
)

// incidentKinds lists the events that record a takeover, a loss, or what can explain one.
func incidentKinds() []string {
	return []string{
		"takeover", "fenced", "stranded", "quarantine", "dismissed", "delete-incomplete",
		catalog.AuditLoss, "accept-loss", "lost", "lost-commits", "rolled-back", "rebuild",
		"void", "gone", "damage", "corruption", "repaired", "bucket", "clock", "lifecycle", "store-defect",
	}
}

// RequestKinds lists the journaled events of clients' requests, except trims, which can be routine.
func RequestKinds() []string {
	return []string{
		"delete", "delete-prefix", "erase", "receipt-complete", "receipt-dropped", "receipt-partial", "retention-rule",
		"topic-create", "topic-change", "topic-defaults", "topic-delete",
		"acl-create", "acl-delete", "user-set", "user-delete",
		"group-delete", "group-offsets-delete", "group-reset", "transaction-abort",
	}
}

// SettingKinds lists the journaled events that record a change of the deployment's settings.
func SettingKinds() []string {
	return []string{"min-ack", "catalog-failover", "mirror", "grace", "topology-set", "retention-confirm", "upgrade"}
}

// KeptKinds lists the events that routine ones never displace.
func KeptKinds() []string { return slices.Concat(incidentKinds(), RequestKinds(), SettingKinds()) }

// MaxEvents is the most events that a catalog holds.
func MaxEvents() int { return catalog.AuditKept + len(KeptKinds())*IncidentsKept + fullCheckEvery }

// OldEventsToCheck returns how many old events a write checks, newest first, after it has added some up to the ID last.
func OldEventsToCheck(last int64, added int) int {
	if last%fullCheckEvery < int64(added) {
		return math.MaxInt32
	}
	return added + checkMargin
}

// ExpiredEventsQuery selects the IDs to delete after a write, in SQLite and PostgreSQL. added is the
// placeholder for the number of new events. The limit is that of OldEventsToCheck.
func ExpiredEventsQuery(added string) string {
	return fmt.Sprintf(`SELECT seq FROM (
	SELECT seq, kind, row_number() OVER (PARTITION BY kind ORDER BY seq DESC) AS nth FROM (
		SELECT seq, kind FROM audit WHERE seq <= (SELECT max(seq) FROM audit) - %[2]d ORDER BY seq DESC
		LIMIT CASE WHEN (SELECT max(seq) FROM audit) %% %[3]d < %[1]s THEN %[4]d ELSE %[1]s + %[5]d END
	) AS checked
) AS ranked WHERE nth > %[6]d OR kind NOT IN ('%[7]s')`,
		added, catalog.AuditKept, fullCheckEvery, math.MaxInt32, checkMargin, IncidentsKept, strings.Join(KeptKinds(), "', '"))
}
