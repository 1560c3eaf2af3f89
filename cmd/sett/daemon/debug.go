package daemon

import (
	"encoding/json"
	"expvar"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/settkv/sett/config"
)

// serveDebug serves Go's profiles and variables at addr. The caller must close the server, whose Addr is the real address.
func serveDebug(addr string) (*http.Server, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("listen on debug-addr: %w: free the port, or choose another debug-addr", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	mux.HandleFunc("/debug/vars", serveVars)
	local := func(w http.ResponseWriter, r *http.Request) {
		if !config.IsLoopback(r.Host) { // a web page can let its own name point to this machine
			http.Error(w, "debug-addr serves only localhost and loopback addresses", http.StatusForbidden)
			return
		}
		mux.ServeHTTP(w, r)
	}
	s := &http.Server{Addr: l.Addr().String(), Handler: http.HandlerFunc(local), ReadHeaderTimeout: 5 * time.Second}
	go func() { _ = s.Serve(l) }() // until it is closed
	return s, nil
}

// serveVars is expvar's handler without the command line, which may hold the cluster secret.
func serveVars(w http.ResponseWriter, _ *http.Request) {
	vars := map[string]json.RawMessage{}
	expvar.Do(func(v expvar.KeyValue) { vars[v.Key] = json.RawMessage(v.Value.String()) })
	delete(vars, "cmdline")
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(vars) // an error means that the client is gone
}
