package gcsstore

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/objstore"
)

// uploadsDir starts with an underscore, so that Spark, Hive and Arrow skip it in an export.
const uploadsDir = "_uploads@/"

// upload forms the keys of an upload's temporary objects. A part is written with only one content, so
// a late or repeated request changes nothing, and a retry is not subject to the limit on rewrites.
type upload struct{ key, id string }

func (u upload) prefix() string { return uploadsDir + u.key + "@" + u.id + "@" }

func (u upload) markerKey() string { return u.prefix() + "open" }

func (u upload) partKey(p objstore.Part) string {
	return fmt.Sprintf("%spart-%05d-%s", u.prefix(), p.Number, p.ETag)
}

func (u upload) newGroupKey() string { return u.prefix() + "group-" + rand.Text() }

// uploadOf returns the upload that a temporary object belongs to.
func uploadOf(key string) (upload, bool) {
	rest, inDir := strings.CutPrefix(key, uploadsDir)
	fields := strings.Split(rest, "@")
	if !inDir || len(fields) != 3 || slices.Contains(fields, "") {
		return upload{}, false
	}
	return upload{key: fields[0], id: fields[1]}, true
}

// isTemporary also recognises the uploads of a store with a longer prefix.
func isTemporary(key string) bool {
	return strings.HasPrefix(key, uploadsDir) || strings.Contains(key, "/"+uploadsDir)
}
