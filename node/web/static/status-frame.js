/** Galaxy's client runs this module in a blank frame, as a visualisation. It shows the node's status page there. */
const frame = Object.assign(document.createElement('iframe'), { src: '/node/mine', title: 'Your home and your data' });
frame.style.cssText = 'position:fixed;inset:0;width:100%;height:100%;border:0';
document.getElementById('app').append(frame);
