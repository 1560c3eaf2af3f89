package faulttest

import (
	"bufio"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// ranInOwnNetwork runs t in another process, whose network namespace has only loopback. Chromium aborts all its requests whenever
// an address of the machine changes, as it does when another test starts a container. It returns false in that other
// process, and if this one may not make a namespace.
func ranInOwnNetwork(t *testing.T) bool {
	t.Helper()
	isolated := func(args ...string) *exec.Cmd {
		return exec.CommandContext(t.Context(), "unshare", append([]string{"--net", "sh", "-c", `ip link set lo up && exec "$@"`, "sh"}, args...)...)
	}
	if os.Getenv("SETT_FAULT_OWN_NETWORK") != "" || isolated("true").Run() != nil {
		return false
	}
	cmd := isolated(os.Args[0], "-test.v", "-test.timeout=20m", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "SETT_FAULT_OWN_NETWORK=1", "SETT_FAULT_BINARY="+mustBinary(t))
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	must(t, cmd.Run())
	return true
}

// pageHelpers are functions for the expressions that a page evaluates. control finds a visible control by the name that a
// screen reader gives it, in the topmost dialog if there is one.
const pageHelpers = `
const all = (selector, root = document) => [...root.querySelectorAll(selector)].filter(e => e.checkVisibility());
const text = selector => all(selector).map(e => e.innerText).join("\n");
const nameOf = e => e.ariaLabel ?? (e.labels?.[0] ? e.labels[0].querySelector(":scope > span:first-child") ?? e.labels[0] : e.querySelector(".name") ?? e).textContent.trim();
const control = name => all("button, a, input, select, textarea, [role=tree], [role=treeitem]", all("dialog").at(-1)).findLast(e => nameOf(e) === name);
const until = condition => new Promise((resolve, reject) => {
	const end = Date.now() + 60_000, check = () => {
		let result, error = "";
		try { result = condition(); } catch (e) { error = e; }
		if (result) resolve(result);
		else if (Date.now() > end) reject(new Error("it did not happen. " + error + " The page says:\n" + document.body.innerText.replace(/\s*\n\s*/g, " | ").slice(0, 4000)));
		else setTimeout(check, 20);
	};
	check();
});`

// page is a tab of Chromium that a test uses as a person does. Its methods wait for what they need, and end the test if they fail.
type page struct {
	t *testing.T
	*devtools
	downloads string

	mu     sync.Mutex
	faults []string // script errors, violations of the content security policy, and requests for other hosts
	failed []string // requests that have failed, which many do on purpose
}

// newPage starts a Chromium that accepts the certificate of the nodes. The test fails if the page has any fault.
func newPage(t *testing.T) *page {
	t.Helper()
	cert, err := tls.LoadX509KeyPair(filepath.Join(work, "first", "server.pem"), filepath.Join(work, "first", "server-key.pem"))
	must(t, err)
	pin := sha256.Sum256(cert.Leaf.RawSubjectPublicKeyInfo)
	p := &page{t: t, downloads: t.TempDir()}
	t.Cleanup(func() {
		for _, fault := range p.faults {
			t.Errorf("fault of the page: %.1000s", fault)
		}
		if t.Failed() {
			t.Logf("the last requests of the page that have failed:\n%s", strings.Join(p.failed[max(0, len(p.failed)-10):], "\n"))
		}
	})
	p.devtools = startDevtools(t, p.onEvent, "--ignore-certificate-errors-spki-list="+base64.StdEncoding.EncodeToString(pin[:]))
	for _, domain := range []string{"Page", "Runtime", "Log", "Network"} {
		p.do(domain+".enable", object{})
	}
	p.do("Page.setDownloadBehavior", object{"behavior": "allow", "downloadPath": p.downloads})
	p.do("Emulation.setFocusEmulationEnabled", object{"enabled": true})
	p.look(wideWindow, "light")
	return p
}

func (p *page) onEvent(method string, params json.RawMessage) {
	var e struct {
		Entry   struct{ Source, Level, Text, URL string }
		Request struct{ URL string }
	}
	fault := json.Unmarshal(params, &e) != nil
	p.mu.Lock()
	defer p.mu.Unlock()
	switch method {
	case "Runtime.exceptionThrown", "Runtime.consoleAPICalled", "Page.javascriptDialogOpening":
		fault = true
	case "Log.entryAdded":
		if e.Entry.Source == "network" {
			p.failed = append(p.failed, fmt.Sprintf("%.200s: %s", e.Entry.URL, e.Entry.Text))
		}
		fault = e.Entry.Source != "network" && e.Entry.Level == "error"
	case "Network.requestWillBeSent": // Chromium draws some controls with data: URLs
		fault = !strings.Contains(e.Request.URL, "://127.0.0.1:") && !strings.HasPrefix(e.Request.URL, "data:")
	}
	if fault {
		p.faults = append(p.faults, method+" "+string(params))
	}
}

func (p *page) do(method string, params object) {
	p.t.Helper()
	must(p.t, p.call(method, params, nil))
}

// evaluated is the result of an expression: a text, or the id of an object.
type evaluated struct {
	Value    json.RawMessage
	ObjectID string
}

// await waits until a JavaScript expression is true, and returns its value. Each %s in it is replaced with a string literal.
func (p *page) await(expression string, texts ...string) evaluated {
	p.t.Helper()
	for _, text := range texts {
		literal, _ := json.Marshal(text)
		expression = strings.Replace(expression, "%s", strings.ReplaceAll(string(literal), "%", `\u0025`), 1)
	}
	var r struct {
		Result           evaluated
		ExceptionDetails *struct{ Exception struct{ Description string } }
	}
	params := object{"expression": fmt.Sprintf("{%s\nuntil(() => %s)}", pageHelpers, expression), "awaitPromise": true, "userGesture": true}
	err := p.call("Runtime.evaluate", params, &r)
	for err != nil && (strings.Contains(err.Error(), "navigated") || strings.Contains(err.Error(), "context")) { // another document has come
		err = p.call("Runtime.evaluate", params, &r)
	}
	if err != nil || r.ExceptionDetails != nil {
		p.t.Fatalf("waiting for %.500s: %v %v", expression, err, r.ExceptionDetails)
	}
	return r.Result
}

// read returns the text of the elements that a selector matches, as soon as there is some.
func (p *page) read(selector string) (text string) {
	p.t.Helper()
	must(p.t, json.Unmarshal(p.await("text(%s)", selector).Value, &text))
	return text
}

// open loads a URL, also if the page is there already.
func (p *page) open(url string) {
	p.t.Helper()
	p.await("window.left = true")
	p.do("Page.navigate", object{"url": url})
	p.await("!window.left")
}

// visit changes the fragment of the URL.
func (p *page) visit(fragment string) {
	p.t.Helper()
	p.await("location.hash = %s", fragment)
}

// see waits until the elements that a selector matches contain each text.
func (p *page) see(selector string, texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.await("text(%s).includes(%s)", selector, text)
	}
}

// miss waits until the elements that a selector matches don't contain a text.
func (p *page) miss(selector, text string) {
	p.t.Helper()
	p.await("!text(%s).includes(%s)", selector, text)
}

// click uses the controls with these names, one after the other.
func (p *page) click(names ...string) {
	p.t.Helper()
	for _, name := range names {
		p.await("(e => !e.closest('[aria-busy=true]') && (e.focus(), e.click(), true))(control(%s))", name)
	}
}

// doubleClick clicks a control twice with the mouse.
func (p *page) doubleClick(name string) {
	p.t.Helper()
	x, y := p.await("control(%s).getBoundingClientRect().x + 8", name).Value, p.await("control(%s).getBoundingClientRect().y + 8", name).Value
	for i, event := range []string{"mousePressed", "mouseReleased", "mousePressed", "mouseReleased"} {
		p.do("Input.dispatchMouseEvent", object{"type": event, "x": x, "y": y, "button": "left", "clickCount": 1 + i/2})
	}
}

// submit clicks a button of a dialog, and waits until no dialog is left.
func (p *page) submit(name string) {
	p.t.Helper()
	p.click(name)
	p.await("!document.querySelector('dialog')")
}

// fill replaces the text of a field.
func (p *page) fill(name, text string) {
	p.t.Helper()
	p.await("(e => (e.focus(), e.select(), true))(control(%s))", name)
	p.write(text)
}

// write types into the field that has the focus.
func (p *page) write(text string) {
	p.t.Helper()
	if text == "" {
		p.press("Backspace")
		return
	}
	p.do("Input.insertText", object{"text": text})
}

// upload chooses a file with this content in the field for files.
func (p *page) upload(file string, content []byte) {
	p.t.Helper()
	path := filepath.Join(p.t.TempDir(), file)
	must(p.t, os.WriteFile(path, content, 0o600))
	p.do("DOM.setFileInputFiles", object{"files": []string{path}, "objectId": p.await("all('input[type=file]')[0]").ObjectID})
}

// press presses keys, which are characters, names such as "Enter", or a name after "Control+".
func (p *page) press(keys ...string) {
	p.t.Helper()
	codes := map[string]int{"Backspace": 8, "Tab": 9, "Enter": 13, "Escape": 27, "End": 35, "Home": 36, "ArrowLeft": 37, "ArrowUp": 38, "ArrowRight": 39, "ArrowDown": 40, "Delete": 46}
	for _, key := range keys {
		key, control := strings.CutPrefix(key, "Control+")
		event := object{"type": "keyDown", "key": key, "windowsVirtualKeyCode": codes[key]}
		switch {
		case control:
			event["modifiers"] = 2
		case key == "Enter":
			event["text"] = "\r"
		case len(key) == 1:
			event["text"] = key
		}
		p.do("Input.dispatchKeyEvent", event)
		event["type"] = "keyUp"
		p.do("Input.dispatchKeyEvent", event)
	}
}

const wideWindow, narrowWindow = 1280, 390

// look sets the width of the window, and the theme that the user prefers.
func (p *page) look(width int, theme string) {
	p.t.Helper()
	p.do("Emulation.setDeviceMetricsOverride", object{"width": width, "height": 780, "deviceScaleFactor": 1, "mobile": false})
	p.do("Emulation.setEmulatedMedia", object{"features": []object{{"name": "prefers-color-scheme", "value": theme}}})
}

// inspect checks that the page fits a narrow window, that each control has a name, and that no text has become an element. If
// SETT_CONSOLE_SCREENSHOTS names a directory, it saves pictures there.
func (p *page) inspect(name string) {
	p.t.Helper()
	p.await("!document.querySelector('xss, [onerror], iframe, object, body script') && all('button, a, input, select, textarea').every(nameOf)")
	p.screenshot(name + "-light")
	p.look(narrowWindow, "light")
	p.await("innerWidth < 500 && [document.documentElement, ...all('.card, dialog, dialog .content')].every(e => e.scrollWidth <= e.clientWidth)")
	p.screenshot(name + "-narrow")
	p.look(wideWindow, "dark")
	p.screenshot(name + "-dark")
	p.look(wideWindow, "light")
}

func (p *page) screenshot(name string) {
	p.t.Helper()
	dir := os.Getenv("SETT_CONSOLE_SCREENSHOTS")
	if dir == "" {
		return
	}
	p.await("(document.querySelector('.toast')?.remove(), document.querySelector('nav :focus, .button:focus:not(dialog *)')?.blur(), true)")
	var picture struct{ Data []byte }
	must(p.t, p.call("Page.captureScreenshot", object{}, &picture))
	must(p.t, os.WriteFile(filepath.Join(dir, name+".png"), picture.Data, 0o644))
}

// chromiumArgs returns the arguments of a headless Chromium that can reach only 127.0.0.1.
func chromiumArgs(home string) []string {
	return []string{
		"--user-data-dir=" + home, "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--disable-extensions",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--no-proxy-server", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--disable-breakpad", "--disable-features=MediaRouter",
	}
}

// object is the JSON of the parameters of a command, whose types differ from field to field.
type object map[string]any

// devtoolsMessage is a response, which has an ID, or an event.
type devtoolsMessage struct {
	ID             int
	Method         string
	Params, Result json.RawMessage
	Error          *struct{ Message string }
}

// devtools drives a Chromium through its DevTools protocol on a pipe, so no port is opened. One goroutine at a time may use it.
type devtools struct {
	commands io.Writer
	session  string // of the page that gets the commands
	lastID   int

	mu        sync.Mutex
	responses map[int]chan devtoolsMessage
}

// startDevtools starts Chromium with more arguments, and attaches to its empty page. Another goroutine calls onEvent.
func startDevtools(t *testing.T, onEvent func(method string, params json.RawMessage), args ...string) *devtools {
	t.Helper()
	bin := program(t, "chromium", "chromium-browser")
	home, err := os.MkdirTemp(work, "chromium") // not t.TempDir, because its processes end one by one
	must(t, err)
	theirInput, commands, err := os.Pipe()
	must(t, err)
	messages, theirOutput, err := os.Pipe()
	must(t, err)
	cmd := exec.Command(bin, append(append(chromiumArgs(home), args...), "--remote-debugging-pipe", "about:blank")...)
	cmd.Env, cmd.ExtraFiles = append(os.Environ(), "HOME="+home), []*os.File{theirInput, theirOutput}
	must(t, cmd.Start())
	theirInput.Close()
	theirOutput.Close()

	d := &devtools{commands: commands, responses: map[int]chan devtoolsMessage{}}
	var reading sync.WaitGroup
	reading.Go(func() { d.read(messages, onEvent) })
	t.Cleanup(func() {
		commands.Close() // Chromium exits at the end of its input, and so also if this process dies
		defer time.AfterFunc(30*time.Second, func() { cmd.Process.Kill() }).Stop()
		cmd.Wait()
		messages.Close()
		reading.Wait()
	})
	var page struct{ TargetID, SessionID string }
	must(t, d.call("Target.createTarget", object{"url": "about:blank"}, &page))
	must(t, d.call("Target.attachToTarget", object{"targetId": page.TargetID, "flatten": true}, &page))
	d.session = page.SessionID
	return d
}

func (d *devtools) read(messages io.Reader, onEvent func(string, json.RawMessage)) {
	for r := bufio.NewReader(messages); ; {
		var m devtoolsMessage
		if data, err := r.ReadBytes(0); err != nil || json.Unmarshal(data[:len(data)-1], &m) != nil {
			return // call reports that no response comes
		}
		d.mu.Lock()
		response := d.responses[m.ID]
		delete(d.responses, m.ID)
		d.mu.Unlock()
		if response != nil {
			response <- m
		} else {
			onEvent(m.Method, m.Params)
		}
	}
}

// call executes a command, and decodes its response into result unless that is nil.
func (d *devtools) call(method string, params object, result any) error {
	d.lastID++
	command, response := object{"id": d.lastID, "method": method, "params": params}, make(chan devtoolsMessage, 1)
	if d.session != "" {
		command["sessionId"] = d.session
	}
	d.mu.Lock()
	d.responses[d.lastID] = response
	d.mu.Unlock()
	data, err := json.Marshal(command)
	if err == nil {
		_, err = d.commands.Write(append(data, 0))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	select {
	case m := <-response:
		if m.Error != nil {
			return fmt.Errorf("%s: %s", method, m.Error.Message)
		}
		if result == nil {
			return nil
		}
		return json.Unmarshal(m.Result, result)
	case <-time.After(2 * time.Minute):
		return fmt.Errorf("%s: Chromium does not respond", method)
	}
}
