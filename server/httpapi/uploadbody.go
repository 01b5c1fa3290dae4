package httpapi

import (
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxUploadTime bounds one chunk or manifest. It suffices for the concurrent chunks of a push at 32 kbit/s.
const maxUploadTime = time.Hour

// uploadBody extends the read deadline while data arrives.
type uploadBody struct {
	io.ReadCloser
	rc       *http.ResponseController
	maxPause time.Duration
	end      time.Time
}

func (b uploadBody) Read(p []byte) (int, error) {
	deadline := time.Now().Add(min(b.maxPause, time.Until(b.end)))
	if err := b.rc.SetReadDeadline(deadline); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return b.ReadCloser.Read(p)
}

// adviseUploader replaces the general hint for ErrUnavailable, which is about reads.
func adviseUploader(err error) error {
	if _, advised := errors.AsType[*starling.Advised](err); advised || !errors.Is(err, starling.ErrUnavailable) {
		return err
	}
	return starling.Advise(err, "check the region's servers and caches with starling node list, then push again: stored chunks are not sent twice")
}
