'use strict';
// The entry point of the direct mode in Node.js. NODE_OPTIONS loads it into each process and thread, where it does from
// within what the simulator does from outside. `src/direct/workspace.rs` writes its settings.

const { seed, clock_port: clockPort } = require('./direct.json');
const children = require('./squall_children.cjs');
const clock = require('./squall_clock.cjs');
const network = require('./squall_network.cjs');

network.install();
children.install();
clock.install();

module.exports = { children, clock, clockPort, network, seed };
