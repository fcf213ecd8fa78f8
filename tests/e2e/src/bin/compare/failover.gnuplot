# gnuplot -c failover.gnuplot SVG IRONLB METALLB: draws the picture of the README. IRONLB and METALLB are the directories with the
# clients' logs of one run.

# The picture has its own background, so that it is readable on a light and on a dark page.
set terminal svg size 800,320 dynamic font "Helvetica, Arial, sans-serif,14" background "white" name "Failover"
set output ARG1

# A log has one line for each request (tests/lab/src/probe.rs). Column 1 is its start in seconds, and column 4 its result.
set datafile separator tab
# The clients stop a moment after the 20 s, and those few requests would give a random point.
requests(directory, policy) = sprintf("< awk '$1 < 20' '%s'/lost-link-%s-*.log", directory, policy)

# Seconds. Chosen: each point is the mean of 100 requests, half of them TCP and half UDP.
step = 0.5
middle(start) = (floor(start / step) + 0.5) * step
percent(result) = result eq "ok" ? 0 : 100

set xlabel "Seconds after the node loses its link"
set ylabel "Failed or slow requests"
set xrange [0:20]
# The margins keep a line at 0% or 100% away from the border.
set yrange [-4:104]
set xtics 5 nomirror out
set ytics 0, 25 nomirror out format "%g%%"
set border 3
set grid ytics linetype 1 linecolor "#d0d7de"
set key top right opaque samplen 2.5

set multiplot layout 1,2
do for [policy in "Cluster Local"] {
    set title "externalTrafficPolicy: " . policy
    name = policy eq "Local" ? "local" : "cluster"
    # `smooth unique` takes the mean of the points with the same x. The dashes help readers who cannot tell the colors apart.
    plot requests(ARG2, name) using (middle($1)):(percent(strcol(4))) smooth unique \
            with lines title "ironlb" linewidth 3 linecolor "#0969da", \
        requests(ARG3, name) using (middle($1)):(percent(strcol(4))) smooth unique \
            with lines title "MetalLB" linewidth 2 dashtype (3,2) linecolor "#b34700"
}
unset multiplot
