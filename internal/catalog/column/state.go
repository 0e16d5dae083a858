package column

import "github.com/strandline/strandline/catalog"

// States lists the columns that State scans.
const States = "key, value, version, updated"

// State scans one state record.
func State(scan Scan) (r catalog.StateRecord, err error) {
	var key []byte
	var updated int64
	err = scan(&key, &r.Value, &r.Version, &updated)
	r.Key, r.Updated = string(key), At(updated)
	return r, err
}
