/** The code for files that can wait for a connection. Attaching, saving and showing an unsent file must not need it. */
export { download } from "./http.js";
export { mayKeepLocation } from "./metadata/index.js";
export { preparePictures } from "./pictures.js";
export { terminate, uploadFiles } from "./tus.js";
