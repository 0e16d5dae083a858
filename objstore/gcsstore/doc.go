// Package gcsstore is the objstore.Driver for Google Cloud Storage. Importing it makes gs:// URLs
// work wherever a store is named:
//
//	import _ "github.com/strandline/strandline/objstore/gcsstore"
//
// It calls the JSON API without Google's SDK. Only downloads use the XML API, which returns an
// object's metadata with its bytes. An ETag is the object's generation number.
//
// Google's multipart uploads take no conditions. An upload is therefore a set of temporary objects,
// which one conditional compose request publishes. All its state is in the bucket:
//
//	PREFIX/_uploads@/KEY@ID@open          empty; holds the metadata, and exists while the upload does
//	PREFIX/_uploads@/KEY@ID@part-N-ETAG   one attempt at part N
//	PREFIX/_uploads@/KEY@ID@group-RANDOM  up to 32 joined parts of a large upload
//
// A compose request can leave its sources, and could then be repeated. With PutOptions.AtMostOnce, the
// parts are instead joined into the "open" marker, and one atomic move publishes that and ends the upload.
// Other uploads avoid this, because it can wait a second and a retention policy forbids it.
//
// No valid key contains "@". List omits these objects, and ListUploads reports an upload as long
// as any of them exists.
//
// The driver was tested on emulators only.
package gcsstore
