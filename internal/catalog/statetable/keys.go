package statetable

import (
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
)

// The prefixes of the key families. To add one, list it in Families and in docs/internals/formats.md.
const (
	Arrivals     = "arrivals/"
	Auditors     = "auditors/"
	Clean        = "clean/"
	Cleaned      = "cleaned/"
	Cursors      = "cursors/"
	Deleted      = "deleted/"
	Drain        = "drain/"
	Erasure      = "erasure/"
	Expiry       = "expiry/"
	Forgotten    = "forgotten/"
	Generation   = catalog.GenerationKey
	Idle         = "idle/"
	Journal      = "journal/"
	Kafka        = "kafka/"
	Kept         = "kept/"
	Local        = "local/"
	Members      = "members/"
	Purge        = "purge/"
	Rebuild      = "rebuild/"
	Retention    = "retention/" // includes catalog.PrefixRulesKey
	Session      = "session"
	Stalls       = "stalls/"
	Stranded     = "stranded/"
	Transactions = "txn/"
	Volumes      = "volumes/"
	Witness      = "witness"
	Workers      = "workers/"
	Writers      = "writers/"
)

// These records are created with the first of the family Kafka. They are in families that are read
// anyway, so that a deployment without topics makes no query for them.
const (
	// WitnessTopics is a copy of the topic prefix, which writers receive with the record Witness.
	WitnessTopics = Witness + "/topics"
	// RebuildTopics makes the journal list the family Kafka.
	RebuildTopics = Rebuild + "topics"
)

// These records hold the minimum acknowledgement level, if there is one.
const (
	// WitnessMinAck is the copy that writers receive with the record Witness.
	WitnessMinAck = Witness + "/min-ack"
	// RebuildMinAck is the journaled copy.
	RebuildMinAck = Rebuild + "min-ack"
)

// These records exist once an operator has chosen a setting, which the default then leaves alone.
const (
	RebuildChosen     = Rebuild + "chosen/"
	ChosenMinAck      = RebuildChosen + "min-ack"
	ChosenNoMirror    = RebuildChosen + "no-mirror"
	ChosenLocalWriter = RebuildChosen + "local-writer"
)

const (
	// RebuildForced starts the keys of the pending forced deletes of older releases.
	RebuildForced = Rebuild + "forced/"
	// RebuildDismissed is updated whenever a failover is dismissed.
	RebuildDismissed = Rebuild + "dismissed"
	// RebuildAfter03 keeps release 0.3.0 excluded across a rebuild.
	RebuildAfter03 = Rebuild + "after-0.3"
	// RebuildAfter04 does the same for release 0.4.0.
	RebuildAfter04 = Rebuild + "after-0.4"
	// RebuildAfter05 does the same for release 0.5.0.
	RebuildAfter05 = Rebuild + "after-0.5"
	// RebuildAfter06 does the same for release 0.6.0.
	RebuildAfter06 = Rebuild + "after-0.6"
	// RebuildAfter07 does the same for release 0.7.0.
	RebuildAfter07 = Rebuild + "after-0.7"
	// RebuildTransactions is stored before the first record of the family Transactions.
	RebuildTransactions = Rebuild + "transactions"
)

// WitnessAborts has the cleaned.Fence, which writers receive with the record Witness. A rebuild drops it.
const WitnessAborts = Witness + "/aborts"

// These records belong to package lostcommits.
const (
	// RebuildLossless exists while the database's failovers are declared lossless.
	RebuildLossless = Rebuild + "lossless"
	// SessionLoss has the latest evidence that the database lost commits.
	SessionLoss = Session + "-loss"
	// SessionBeats starts the keys of static writers' heartbeats.
	SessionBeats = Session + "-beats/"
)

// SessionHeld is updated whenever a replaced writer's disk may begin to hold rows for a week.
const SessionHeld = Session + "-held"

// SessionQuarantined starts the keys of the quarantined directories that await salvage.
const SessionQuarantined = Session + "-quarantined/"

// SessionDiscarded starts the keys of the terms whose mirrored rows accept-loss has deleted.
const SessionDiscarded = Session + "-discarded/"

// KafkaAccess starts the keys of users and ACLs. Their values are secret.
const KafkaAccess = Kafka + "access/"

// IsKafkaAccess reports whether a key starts with KafkaAccess.
func IsKafkaAccess(key string) bool { return strings.HasPrefix(key, KafkaAccess) }

// Durability says what a rebuild does with the records of a family.
type Durability string

const (
	// Journaled records are copied to the bucket's recovery journal, and a rebuild restores them.
	Journaled Durability = "restored"
	// Recreated records are written anew by the rebuild.
	Recreated Durability = "recreated"
	// Transient records are dropped. Their users must work without them.
	Transient Durability = "dropped"
)

// Family is the state records whose keys have one prefix.
type Family struct {
	Prefix     string
	Durability Durability
}

// Families is sorted by prefix. No prefix begins with another.
var Families = []Family{
	{Arrivals, Journaled},
	{Auditors, Transient},
	{Clean, Transient},
	{Cleaned, Transient},
	{Cursors, Journaled},
	{Deleted, Journaled},
	{Drain, Transient},
	{Erasure, Journaled},
	{Expiry, Transient},
	{Forgotten, Journaled},
	{Generation, Recreated},
	{Idle, Transient},
	{Journal, Recreated},
	{Kafka, Journaled},
	{Kept, Transient},
	{Local, Transient},
	{Members, Transient},
	{Purge, Transient},
	{Rebuild, Journaled},
	{Retention, Journaled},
	{Session, Transient},
	{Stalls, Transient},
	{Stranded, Journaled},
	{Transactions, Recreated},
	{Volumes, Transient},
	{Witness, Recreated},
	{Workers, Transient},
	{Writers, Transient},
}

// IsJournaled reports whether the record with this key survives a rebuild.
func IsJournaled(key string) bool {
	return slices.ContainsFunc(Families, func(f Family) bool { return f.Durability == Journaled && strings.HasPrefix(key, f.Prefix) })
}
