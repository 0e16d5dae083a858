package rules

// A layer is a set of packages with the same import rule. The folders are sorted by subject, so
// one subject can have packages in several layers.
type layer struct {
	// folders belong to the layer with their subfolders, unless another layer names a nearer folder.
	folders string
	// imports are the other layers that it may import, or single folders of them.
	imports string
}

// storageCore are the layers that store and read rows without a server.
const storageCore = "segment objstore catalog localtier wal shardparts partitions absorb settle probe orphan reap coldload core auditor check"

// layers has the only copy of the import rules, from the highest layer to the lowest.
var layers = map[string]layer{
	"harness":     {"internal/harness", "all"},
	"command":     {"cmd internal/cli", "all"},
	"library":     {".", "all"},
	"selftest":    {"internal/selftest", "all"},
	"server":      {"internal/server", "protocol service state storage base " + storageCore},
	"prommetrics": {"prommetrics", "protocol service"},
	"otlpjson":    {"otlpjson", "protocol"},
	"protocol": { // parsing, limits and encoding
		folders: `internal/httpapi internal/otlp internal/console internal/rowformat internal/kafka internal/bulk internal/cli/direct
			internal/server/telemetry internal/server/tlsfiles internal/recovery/undelete internal/export`,
		imports: "client service state storage base " + storageCore,
	},
	"client": {"client internal/streams/producerpool", "segment base"},
	"service": { // the rules of serving and of running a deployment
		folders: `internal/broker internal/chainread internal/streams/erasesearch
			internal/node internal/export/exportsource internal/objcache internal/auditor/dryrun internal/recovery
			internal/server/access internal/server/health internal/server/lag internal/server/memlimit
			internal/server/settings internal/server/stack internal/server/volumes
			internal/kafka/topics internal/kafka/groups internal/kafka/transactions internal/kafka/login internal/kafka/users`,
		imports: "state storage base " + storageCore,
	},

	"auditor":    {"internal/auditor", "segment objstore catalog absorb settle probe reap orphan core partitions state storage base"},
	"localtier":  {"localtier", "segment objstore catalog absorb wal shardparts partitions state storage base"},
	"shardparts": {"localtier/internal", "segment objstore catalog absorb wal partitions state storage base"},
	"wal":        {"localtier/wal", "segment base"},
	"core": { // deletes, expiry, cleaning and cursors, for the auditor and the broker
		folders: "internal/streams/streamops internal/auditor/cleaner internal/auditor/oldcopies internal/kafka/stored/relayexpiry",
		imports: "segment objstore catalog absorb coldload partitions state storage base",
	},
	"reap":       {"reap", "segment objstore catalog absorb probe orphan state storage base"},
	"partitions": {"internal/kafka/stored/partitions", "segment objstore catalog state storage base"},
	"settle":     {"settle", "segment objstore catalog state storage base"},
	"probe":      {"probe", "segment objstore catalog state storage base"},
	"orphan":     {"orphan", "segment objstore catalog state storage base"},
	"coldload":   {"coldload", "segment objstore catalog state storage base"},
	"check":      {"internal/recovery/check", "segment objstore catalog state storage base"},

	"state": { // records that the core and the services share
		folders: `internal/assign internal/server/isolation internal/mirror internal/streams/forgotten internal/kafka/stored
			internal/catalog/statetable internal/catalog/standby internal/catalog/formatlevel
			internal/recovery/witness internal/recovery/journal internal/recovery/stranded internal/recovery/storedend
			internal/recovery/lostcommits internal/recovery/catalogfailover`,
		imports: "segment objstore catalog absorb storage base",
	},
	"storage": { // catalog and bucket operations that keep no records of their own
		folders: "internal/bucket internal/catalog internal/streams internal/recovery/lostrows internal/kafka/stored/relayobject",
		imports: "segment objstore catalog absorb internal/streams/forgotten internal/mirror/mirrortable internal/catalog/statetable base",
	},
	"absorb": {"internal/absorb", "segment objstore catalog internal/recovery/witness internal/bucket/objread base"},
	"catalog": {
		folders: "catalog internal/catalog/bare internal/catalog/column internal/catalog/serial",
		imports: "segment state storage base",
	},
	"objstore": {"objstore internal/bucket/doctor", "base"},
	"segment":  {"segment", "base"},
	"base":     {"internal/base internal/otlp/otlprow internal/streams/namespace internal/kafka/stored/records internal/kafka/stored/importwire", ""},
}
