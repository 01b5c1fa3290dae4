package httpapi

import (
	"io/fs"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/starlingdeploy/starling/internal/telemetry/metric"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/signin"
	"github.com/starlingdeploy/starling/server/routing/forward"
)

// Bounds.
const (
	maxJSONBytes       = 1 << 20                              // of a request's body, where nothing else is said
	maxRegisterBytes   = starling.MaxManifestBytes/3*4 + 4096 // a manifest in base64
	maxMissingDigests  = 4096                                 // in one question
	maxDeploymentsList = 1000
	defDeploymentsList = 100
	maxStreams         = 1024 // event and log streams open at once
	maxEventsBatch     = 256
	maxSnapshotBytes   = 16 << 30
	maxForwards        = 3 // servers that pass a request on, one to the next
	maxJoinAddrs       = 64

	bodyWithin      = 30 * time.Second // of a small body
	largeBodyWithin = 10 * time.Minute // of a manifest
	maxWait         = time.Minute      // of a blocking query
	defWait         = 30 * time.Second
	keepAliveEvery  = 15 * time.Second // comment on an idle event stream
	heartbeatEvery  = 2 * time.Second  // the same, for a watcher that asks who leads: it must notice a server that hangs
	writeWithin     = 15 * time.Second // one write to a stream
	catchUpWithin   = 2 * time.Second  // of this server with the events that a watcher has seen
	leaderEvery     = time.Second      // between two looks at who leads, for a watcher that asks
	tokenLag        = 250 * time.Millisecond
	maxPushes       = 16 // requests of webhooks being read or served at once, by one server
	maxLargePushes  = 2  // of them, whose body is longer than maxSmallPush
	maxSmallPush    = 1 << 20
	largePushWithin = 5 * time.Second // that a large one waits for its place: GitHub gives up after 10
	pushesPerSecond = 20              // that one server takes
	maxPushBurst    = 100
	pushWithin      = 4 * time.Second        // that any waits for its turn, here and again at the leader
	logPeek         = 100 * time.Millisecond // for more of a log that is not followed
)

// Headers of the API.
const (
	HeaderIndex     = "X-Starling-Index" // index that an answer shows, for ?index=
	headerKey       = "Idempotency-Key"
	autoKey         = "auto-"                // begins the keys that servers give to requests without one
	HeaderForwarded = "X-Starling-Forwarded" // how often a request was passed on
)

// Config says what the API stands on.
type Config struct {
	Services

	ACLEnabled bool             // false: everybody may do everything, as "anonymous"
	Sessions   *signin.Sessions // nil: nobody can sign in
	Metrics    http.Handler     // GET /v1/metrics; nil: not found
	Requests   *metric.Requests // nil: they are not measured
	Limiter    *Limiter         // nil: callers may ask as much as they like
	Ready      func() error     // why this server cannot take its full part; nil: it always can
	Version    string
	Page       fs.FS        // shown under /ui, index.html at its root; nil: there is none
	Logger     *slog.Logger // nil: discard
	// Patience is how long a request waits for a leader, all attempts together; default
	// forward.Timeout.
	Patience time.Duration
	// DefaultTokenTTL is the lifetime of a token whose request has no ttl field; 0: it does not expire.
	DefaultTokenTTL time.Duration
	// VerifyCAProof checks that a caller has the CA's key; nil: nobody can show that.
	VerifyCAProof func(proof string) error
}

type api struct {
	Config
	mux     *mux
	huma    huma.API
	schemas schemas
	streams chan struct{} // a place for each open stream
	pushes  *turnstile    // of webhooks' requests
	held    atomic.Int64  // refusals that wait
	fanout  *fanout
	permits sync.Map // of open requests that can be renewed: *permit by permitName

	routes []route
}

// New returns the handler of everything that a server's HTTP port answers.
func New(conf Config) http.Handler {
	if conf.Logger == nil {
		conf.Logger = slog.New(slog.DiscardHandler)
	}
	if conf.Patience == 0 {
		conf.Patience = forward.Timeout
	}
	a := &api{Config: conf, mux: newMux(), streams: make(chan struct{}, maxStreams), pushes: newTurnstile(), fanout: newFanout(conf.State, conf.Status, conf.Logger)}
	a.schemas = newSchemas()
	a.huma = humago.New(a.mux, a.humaConfig())
	a.registerApps()
	a.registerDeployments()
	a.registerPlans()
	a.registerRights()
	a.registerHistory()
	a.registerAppStatus()
	a.registerArtifacts()
	a.registerRoom()
	a.registerCluster()
	a.registerCertificates()
	a.registerNodes()
	a.registerCells()
	a.registerJoining()
	a.registerSessions()
	a.registerACL()
	a.registerOperator()
	a.registerWebhooks()
	a.registerSinks()
	a.registerAudit()
	a.registerKeys()
	a.registerSecrets()
	a.registerRunning()
	a.registerSchedules()
	a.registerPendingSettings()
	a.registerOpen()
	a.serveOpenAPI()
	a.registerPage()
	a.mux.HandleFunc("/", a.fallback)

	guard := http.NewCrossOriginProtection() // pages of other sites must not act on a server without tokens
	guard.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		writeProblem(w, &Problem{
			Status: http.StatusForbidden, Kind: "forbidden", Detail: "cross-origin requests are not allowed",
			Hint: "use a client other than a browser",
		})
	}))
	return a.witnessed(guard.Handler(conf.Requests.Measure(a.mux)))
}

func (a *api) humaConfig() huma.Config {
	return huma.Config{
		OpenAPI: &huma.OpenAPI{
			OpenAPI: "3.1.0",
			Info: &huma.Info{
				Title: "Starling", Version: a.Version,
				Description: "Deploy a commit to the whole fleet, or find out why it did not deploy.",
			},
			Components: &huma.Components{
				Schemas:         a.schemas,
				SecuritySchemes: map[string]*huma.SecurityScheme{"token": {Type: "http", Scheme: "bearer"}},
			},
		},
		Formats:       map[string]huma.Format{"application/json": huma.DefaultJSONFormat, "json": huma.DefaultJSONFormat},
		DefaultFormat: "application/json",
		Transformers:  []huma.Transformer{plainProblem, emptyList},
	}
}
