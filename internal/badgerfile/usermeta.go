package badgerfile

import (
	"mime"
	"strconv"
	"strings"
)

// userMetaParameter is the parameter of a key's content type that holds Badger's byte of user metadata.
const userMetaParameter = "badger-meta"

// ContentType returns the content type that keeps Badger's byte of user metadata. Badger's default, 0, needs none.
func ContentType(userMeta byte) string {
	if userMeta == 0 {
		return ""
	}
	return "application/octet-stream; " + userMetaParameter + "=" + strconv.Itoa(int(userMeta))
}

// UserMeta returns the byte of user metadata in a content type of any media type, or 0 if it has none.
func UserMeta(contentType string) byte {
	if !strings.Contains(contentType, ";") {
		return 0
	}
	_, parameters, err := mime.ParseMediaType(contentType)
	if err != nil {
		return 0
	}
	userMeta, err := strconv.ParseUint(parameters[userMetaParameter], 10, 8)
	if err != nil {
		return 0
	}
	return byte(userMeta)
}
