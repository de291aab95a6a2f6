// SPDX-License-Identifier: Apache-2.0

package holdfast

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	handleVersion   = "hf1"
	maxHandleLength = 2048 // more than the longest fields need
	maxToken        = 1<<53 - 1
)

var (
	versionedHandle = regexp.MustCompile(`^hf[0-9]+\.`)
	// Neither error quotes the text, which may contain an owner.
	errNotAHandle  = fmt.Errorf("%w: the text is not a serialized lock", ErrInvalidArgument)
	errNewerHandle = fmt.Errorf("%w: the serialized lock needs a newer version of this library", ErrInvalidArgument)
)

// holdName identifies a sessionless hold. All libraries write it as the same text.
type holdName struct {
	token                         int64
	namespace, key, owner, holdID string
}

func (n *holdName) serialize() string {
	fields := []string{handleVersion, strconv.FormatInt(n.token, 10)}
	for _, field := range []string{n.namespace, n.key, n.owner, n.holdID} {
		fields = append(fields, base64.RawURLEncoding.EncodeToString([]byte(field)))
	}
	return strings.Join(fields, ".")
}

func parseHoldName(text string) (*holdName, error) {
	if versionedHandle.MatchString(text) && !strings.HasPrefix(text, handleVersion+".") {
		return nil, errNewerHandle
	}
	fields := strings.SplitN(text, ".", 6)
	if len(text) > maxHandleLength || len(fields) < 6 {
		return nil, errNotAHandle
	}
	decode := func(field string, limit int) string {
		value, err := base64.RawURLEncoding.DecodeString(field)
		if err != nil || len(value) > limit || !utf8.Valid(value) {
			return ""
		}
		return string(value)
	}
	token, err := strconv.ParseInt(fields[1], 10, 64)
	n := &holdName{token, decode(fields[2], 64), decode(fields[3], 512), decode(fields[4], 256), decode(fields[5], 64)}
	// The comparison rejects every other spelling of the same values.
	if err != nil || token < 1 || token > maxToken || min(n.namespace, n.key, n.owner, n.holdID) == "" || n.serialize() != text {
		return nil, errNotAHandle
	}
	return n, nil
}
