package faultproxy

import (
	"bytes"
	"encoding/base64"
	"net/http"
	"strings"

	"github.com/strandline/strandline/objstore"
)

// azureCall reads a request to an emulator of Azure Blob Storage, whose paths begin with the account.
func azureCall(r *http.Request) Call {
	_, path, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	bucket, key, _ := strings.Cut(path, "/")
	q := r.URL.Query()
	c := Call{Method: r.Method, Bucket: bucket, Key: key, Part: q.Get("blockid")}
	if key == "" && !q.Has("comp") {
		return c
	}
	switch strings.TrimSpace(r.Method + " " + q.Get("comp")) {
	case "GET":
		c.Op = objstore.OpGet
	case "HEAD":
		c.Op = objstore.OpHead
	case "PUT":
		c.Op = objstore.OpPut
	case "DELETE", "POST batch":
		c.Op = objstore.OpDelete
	case "GET list":
		c.Op = objstore.OpList
	case "GET blocklist":
		c.Op = objstore.OpListUploads
	case "PUT blocklist":
		c.Op = objstore.OpComplete
	case "PUT block":
		c.Op = azureBlockOp(c.Part)
	}
	return c
}

// azureBlockOp recognizes the blocks with which the driver begins and aborts an upload.
func azureBlockOp(id string) objstore.Op {
	name, _ := base64.StdEncoding.DecodeString(id) // the server rejects a malformed one
	switch {
	case bytes.HasSuffix(name, []byte(".begin")):
		return objstore.OpCreateUpload
	case bytes.HasSuffix(name, []byte(".abort")):
		return objstore.OpAbort
	}
	return objstore.OpUploadPart
}
