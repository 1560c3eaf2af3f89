package input

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// The parts of a time, in upper case.
var (
	// compactText is the stamp in the name of a backup, alone or with the rest of the name.
	compactText = regexp.MustCompile(`^(?:SETT-\S+-)?(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d(?:\.\d+)?)` +
		`(?:(Z)(?:_[A-Z]+\d+S)?(?:\S*\.BACKUP(?:\.AGE)?)?|([-+]\d{4}))?$`)
	// hourText is the name of a directory of journals.
	hourText = regexp.MustCompile(`^(\d{4})(\d\d)(\d\d)T(\d\d)$`)
	// joinedText is a date and a time with nothing between them, as date +%F%T prints them.
	joinedText = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)(\d\d?:)`)
	isoDate    = regexp.MustCompile(`\b(\d{4})[-/](\d\d?)[-/](\d\d?)(?: ?T|_|\b)`)
	dottedDate = regexp.MustCompile(`^(\d\d?)\.(\d\d?)\.(\d{4})\b`)
	// An offset may begin with a blank, because that is what an unescaped + becomes in a URL.
	clockText = regexp.MustCompile(`(?:^T|\b)(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?(?: ?([AP]M)\b)?( \d\d:?\d\d$)?`)
	hourOfDay = regexp.MustCompile(`\b(\d\d?) ?([AP]M)\b`)
	// Go and JavaScript print the name of the zone after the offset.
	offsetText = regexp.MustCompile(`(?:UTC|GMT)?([-+])(\d\d?)(?::?(\d\d))?\b(?: [A-Z]{3,5}$| [-+]\d+$| \(.*\)$)?`)
	rangeText  = regexp.MustCompile(`(?:^| )(\d\d?):(\d\d) ?-(\d\d?):(\d\d)$`)
	dayText    = regexp.MustCompile(`^(\d\d?)(?:ST|ND|RD|TH|\.)?$`)
	yearText   = regexp.MustCompile(`^\d{4}$`)
	zoneText   = regexp.MustCompile(`^(Z|[A-Z]{3,5})$`)
	// westernStamp is a date and a time with the offset of a real zone, as programs print them: 2030-03-01 03:00-05:00.
	westernStamp = regexp.MustCompile(`^\d{4}-\d\d-\d\d.*-((0\d|1[0-2]):00|0[2349]:30)$`)

	namedHours = strings.NewReplacer("NOON", "12:00", "MIDNIGHT", "0:00")
)

// calendar collects the parts of a date and a time of day.
type calendar struct {
	rest string // the text that is not parsed yet

	year, month, day string // digits, or empty
	relative         string // TODAY or YESTERDAY
	weekday          bool

	clock  time.Duration // since midnight
	length time.Duration // of the smallest unit that is given

	offset   *time.Location
	zoneName string
}

const wholeDay = 24 * time.Hour

// calendarPeriod parses a date, a time of day, or both. s is in upper case.
func calendarPeriod(s string, now time.Time) (Period, error) {
	m := rangeText.FindStringSubmatch(s)
	if m != nil && digits(m[1]+m[2]) < digits(m[3]+m[4]) && !westernStamp.MatchString(s) {
		return Period{}, errors.New("want one time, not a range; write the offset of a zone as in 03:00-0500")
	}
	s, _, _ = strings.Cut(s, " M=") // Go prints the monotonic clock too
	s = compactText.ReplaceAllString(s, "$1-$2-$3 $4:$5:$6$7$8")
	s = hourText.ReplaceAllString(s, "$1-$2-$3 $4:00Z")
	s = joinedText.ReplaceAllString(s, "$1 $2")
	c := calendar{rest: namedHours.Replace(s), length: wholeDay}
	c.cutDate()
	if err := cmp.Or(c.cutClock(), c.cutOffset(), c.readWords()); err != nil {
		return Period{}, err
	}
	date, err := c.date(now)
	if err != nil {
		return Period{}, err
	}
	zone, err := c.zone(date.Add(c.clock), now.Location())
	if err != nil {
		return Period{}, err
	}
	date, err = c.date(now.In(zone)) // it may be another day there
	if err != nil {
		return Period{}, err
	}
	if c.length == wholeDay {
		return Period{startOfDay(date, zone), startOfDay(date.Add(wholeDay), zone).Add(-time.Millisecond)}, nil
	}
	first, err := onlyInstant(date.Add(c.clock), zone)
	return periodOf(first, c.length), err
}

// cut removes the first match of pattern from the text, and returns its groups.
func (c *calendar) cut(pattern *regexp.Regexp) []string {
	at, groups := pattern.FindStringIndex(c.rest), pattern.FindStringSubmatch(c.rest)
	if at != nil {
		c.rest = c.rest[:at[0]] + " " + c.rest[at[1]:]
	}
	return groups
}

func (c *calendar) cutDate() {
	m := c.cut(isoDate)
	if m != nil {
		c.year, c.month, c.day = m[1], m[2], m[3]
		return
	}
	m = c.cut(dottedDate)
	if m != nil {
		c.day, c.month, c.year = m[1], m[2], m[3]
	}
}

func (c *calendar) cutClock() error {
	m := c.cut(clockText)
	if m == nil {
		m = c.cut(hourOfDay)
		if m == nil {
			return nil
		}
		c.length = time.Hour
		return c.addHours(digits(m[1]), m[2])
	}
	if last := m[6]; last != "" && strings.TrimSpace(c.rest) == "" {
		c.rest = "+" + last[1:]
	} else {
		c.rest += last // a year
	}
	c.length = time.Minute
	if m[3] != "" {
		c.clock, c.length = fractionOf(m[4])
	}
	minute, second := digits(m[2]), digits(m[3])
	if max(minute, second) > 59 {
		return errRange
	}
	c.clock += time.Duration(60*minute+second) * time.Second
	return c.addHours(digits(m[1]), m[5])
}

// addHours adds the hour to the time of day. half is AM, PM or empty.
func (c *calendar) addHours(hour int, half string) error {
	switch {
	case hour > 23 || half != "" && (hour < 1 || hour > 12):
		return errRange
	case half == "AM":
		hour %= 12
	case half == "PM":
		hour = hour%12 + 12
	}
	c.clock += time.Duration(hour) * time.Hour
	return nil
}

func (c *calendar) cutOffset() error {
	if c.length == wholeDay {
		return nil
	}
	m := c.cut(offsetText)
	if m == nil {
		return nil
	}
	if digits(m[2]) > 14 || digits(m[3]) > 59 {
		return fmt.Errorf("no time zone has the offset %s%s:%s", m[1], m[2], cmp.Or(m[3], "00"))
	}
	c.offset = time.FixedZone("", digits(m[1]+m[2])*3600+digits(m[1]+m[3])*60)
	return nil
}

// readWords reads the rest of the text, in which each part may occur once.
func (c *calendar) readWords() error {
	for word := range strings.FieldsSeq(strings.ReplaceAll(c.rest, ",", " ")) {
		month := numberOfName(word, time.January, time.December)
		switch {
		case word == "AT" || word == "ABOUT":
		case c.relative == "" && (word == "TODAY" || word == "YESTERDAY"):
			c.relative = word
		case !c.weekday && numberOfName(word, time.Sunday, time.Saturday) != "":
			c.weekday = true
		case c.month == "" && month != "":
			c.month = month
		case c.day == "" && dayText.MatchString(word):
			c.day = dayText.FindStringSubmatch(word)[1]
		case c.year == "" && yearText.MatchString(word):
			c.year = word
		case c.zoneName == "" && c.offset == nil && zoneText.MatchString(word):
			c.zoneName = word
		default:
			return errNoTime
		}
	}
	return nil
}

// numberOfName returns the number of the month or weekday that word names or abbreviates, or "".
func numberOfName[T time.Month | time.Weekday](word string, first, last T) string {
	for n := first; n <= last; n++ {
		if len(word) >= 3 && strings.HasPrefix(strings.ToUpper(fmt.Sprint(n)), word) {
			return strconv.Itoa(int(n))
		}
	}
	return ""
}

// date returns the date as midnight in UTC. Without a year it is the last such date up to today.
func (c *calendar) date(now time.Time) (time.Time, error) {
	today := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, time.UTC)
	switch dated := c.year+c.month+c.day != "" || c.weekday; {
	case !dated && c.relative == "YESTERDAY":
		return today.Add(-wholeDay), nil
	case !dated && (c.relative != "" || c.length != wholeDay):
		return today, nil
	case c.month == "" || c.day == "" || c.relative != "":
		return time.Time{}, errNoTime
	}
	year := digits(cmp.Or(c.year, strconv.Itoa(now.Year())))
	month, day := time.Month(digits(c.month)), digits(c.day)
	date := time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
	if c.year == "" && date.After(today) {
		date = date.AddDate(-1, 0, 0)
	}
	if year < 1970 || date.Month() != month || date.Day() != day {
		return time.Time{}, errRange
	}
	return date, nil
}

// zone returns the zone of the text. wall has its date and its time of day as UTC.
func (c *calendar) zone(wall time.Time, local *time.Location) (*time.Location, error) {
	if c.zoneName != "" {
		return namedZone(c.zoneName, wall, local)
	}
	return cmp.Or(c.offset, local), nil
}

// fractionOf returns the value of the decimal places of a second, and the length of the period that such a time names.
func fractionOf(places string) (fraction, length time.Duration) {
	if places == "" {
		return 0, time.Second
	}
	return time.Duration(digits((places + "00000000")[:9])), 0
}

// digits returns the number that a pattern has matched, or 0 if s has no digits.
func digits(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}
