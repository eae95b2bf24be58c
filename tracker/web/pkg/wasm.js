/**
 * A peer, as JavaScript sees it.
 */
export class Peer {
    __destroy_into_raw() {
        const ptr = this.__wbg_ptr;
        this.__wbg_ptr = 0;
        PeerFinalization.unregister(this);
        return ptr;
    }
    free() {
        const ptr = this.__destroy_into_raw();
        wasm.__wbg_peer_free(ptr, 0);
    }
    /**
     * Carries out a call. Returns the result as JSON, or a promise of a batch that contains the
     * result.
     *
     * # Errors
     * An `Error` for arguments that cannot work.
     * @param {string} call
     * @param {any} body
     * @returns {any}
     */
    call(call, body) {
        const ptr0 = passStringToWasm0(call, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
        const len0 = WASM_VECTOR_LEN;
        const ret = wasm.peer_call(this.__wbg_ptr, ptr0, len0, body);
        if (ret[2]) {
            throw takeFromExternrefTable0(ret[1]);
        }
        return takeFromExternrefTable0(ret[0]);
    }
    /**
     * A new edit key.
     * @returns {string}
     */
    static newKey() {
        let deferred1_0;
        let deferred1_1;
        try {
            const ret = wasm.peer_newKey();
            deferred1_0 = ret[0];
            deferred1_1 = ret[1];
            return getStringFromWasm0(ret[0], ret[1]);
        } finally {
            wasm.__wbindgen_free(deferred1_0, deferred1_1, 1);
        }
    }
    /**
     * Joins the room of `topic`. `options` is JSON, and `seed` is the 32-byte secret of the peer's
     * identity.
     *
     * `listener` is called with the JSON text and the payloads of each batch of events, and
     * without arguments when the peer has ended. If it returns a promise, the next batch waits for
     * that promise. `allow` gets a peer address, and returns whether to accept that peer.
     *
     * # Errors
     * An `Error` for options that cannot work.
     * @param {string} topic
     * @param {string} options
     * @param {Uint8Array | number[]} seed
     * @param {Function} listener
     * @param {Function | null} [allow]
     */
    constructor(topic, options, seed, listener, allow) {
        let ptr0, len0, ptr1, len1, ptr2, len2;
        try {
            ptr0 = passStringToWasm0(topic, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
            len0 = WASM_VECTOR_LEN;
            ptr1 = passStringToWasm0(options, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
            len1 = WASM_VECTOR_LEN;
            ptr2 = passArray8ToWasm0(seed, wasm.__wbindgen_malloc);
            len2 = WASM_VECTOR_LEN;
        } catch (e) {
            if (ptr2) { wasm.__wbindgen_free(ptr2, len2 * 1, 1); }
            if (ptr1) { wasm.__wbindgen_free(ptr1, len1 * 1, 1); }
            if (ptr0) { wasm.__wbindgen_free(ptr0, len0 * 1, 1); }
            throw e;
        }
        const ret = wasm.peer_new(ptr0, len0, ptr1, len1, ptr2, len2, listener, isLikeNone(allow) ? 0 : addToExternrefTable0(allow));
        if (ret[2]) {
            throw takeFromExternrefTable0(ret[1]);
        }
        this.__wbg_ptr = ret[0];
        PeerFinalization.register(this, this.__wbg_ptr, this);
        return this;
    }
    /**
     * The nickname and the colour that are derived from a peer address, as JSON.
     *
     * # Errors
     * An `Error` for a malformed address.
     * @param {string} address
     * @returns {string}
     */
    static nicknameOf(address) {
        let deferred3_0;
        let deferred3_1;
        try {
            const ptr0 = passStringToWasm0(address, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
            const len0 = WASM_VECTOR_LEN;
            const ret = wasm.peer_nicknameOf(ptr0, len0);
            var ptr2 = ret[0];
            var len2 = ret[1];
            if (ret[3]) {
                ptr2 = 0; len2 = 0;
                throw takeFromExternrefTable0(ret[2]);
            }
            deferred3_0 = ptr2;
            deferred3_1 = len2;
            return getStringFromWasm0(ptr2, len2);
        } finally {
            wasm.__wbindgen_free(deferred3_0, deferred3_1, 1);
        }
    }
    /**
     * Lets this new peer deliver the broadcasts that were sent since `old` has left.
     * @param {Peer} old
     */
    takeOver(old) {
        _assertClass(old, Peer);
        wasm.peer_takeOver(this.__wbg_ptr, old.__wbg_ptr);
    }
}
if (Symbol.dispose) Peer.prototype[Symbol.dispose] = Peer.prototype.free;
function __wbg_get_imports() {
    const import0 = {
        __proto__: null,
        ____________________________0: function(arg0) {
            const ret = BigInt(arg0);
            return ret;
        },
        ____________________________1: function() { return handleError(function (arg0) {
            const ret = BigInt(arg0);
            return ret;
        }, arguments); },
        ____________________________________2: function(arg0, arg1) {
            const ret = arg0 + arg1;
            return ret;
        },
        ____________________________________________3: function(arg0) {
            const v = arg0;
            const ret = typeof(v) === 'boolean' ? v : undefined;
            return isLikeNone(ret) ? 0xFFFFFF : ret ? 1 : 0;
        },
        ____________________________________4: function(arg0, arg1) {
            const ret = arg0 / arg1;
            return ret;
        },
        _________________________________________5: function(arg0) {
            const ret = !arg0;
            return ret;
        },
        ____________________________________________6: function(arg0) {
            const ret = typeof(arg0) === 'function';
            return ret;
        },
        __________________________________________7: function(arg0) {
            const ret = typeof(arg0) === 'string';
            return ret;
        },
        _____________________________________________8: function(arg0) {
            const ret = arg0 === undefined;
            return ret;
        },
        _________________________________________9: function(arg0, arg1) {
            const ret = arg0 === arg1;
            return ret;
        },
        ___________________________________a: function(arg0, arg1) {
            const ret = arg0 < arg1;
            return ret;
        },
        ____________________________________b: function(arg0, arg1) {
            const ret = arg0 * arg1;
            return ret;
        },
        ____________________________________c: function(arg0, arg1) {
            const ret = arg0 % arg1;
            return ret;
        },
        ________________________________________d: function(arg0) {
            throw arg0;
        },
        ___________________________________________e: function(arg0, arg1) {
            const obj = arg1;
            const ret = typeof(obj) === 'string' ? obj : undefined;
            var ptr1 = isLikeNone(ret) ? 0 : passStringToWasm0(ret, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
            var len1 = WASM_VECTOR_LEN;
            getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 1, len1, true);
            getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 0, ptr1, true);
        },
        ____________________________________f: function(arg0, arg1) {
            const ret = arg0 - arg1;
            return ret;
        },
        ______________________________________g: function(arg0, arg1) {
            throw new Error(getStringFromWasm0(arg0, arg1));
        },
        ___________________________________h: function(arg0) {
            arg0._wbg_cb_unref();
        },
        ___________________________i: function() { return handleError(function (arg0, arg1, arg2) {
            const ret = arg0.apply(arg1, arg2);
            return ret;
        }, arguments); },
        ____________________________________j: function(arg0) {
            const ret = arg0.bufferedAmount;
            return ret;
        },
        ____________________________________k: function(arg0) {
            const ret = arg0.bufferedAmount;
            return ret;
        },
        ________________________________l: function(arg0) {
            const ret = arg0.byteLength;
            return ret;
        },
        __________________________m: function() { return handleError(function (arg0, arg1) {
            const ret = arg0.call(arg1);
            return ret;
        }, arguments); },
        __________________________n: function() { return handleError(function (arg0, arg1, arg2) {
            const ret = arg0.call(arg1, arg2);
            return ret;
        }, arguments); },
        _______________________________o: function(arg0) {
            const ret = arg0.candidate;
            return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
        },
        _______________________________p: function(arg0, arg1) {
            const ret = arg1.candidate;
            const ptr1 = passStringToWasm0(ret, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
            const len1 = WASM_VECTOR_LEN;
            getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 1, len1, true);
            getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 0, ptr1, true);
        },
        _____________________________q: function(arg0) {
            const ret = arg0.channel;
            return ret;
        },
        __________________________________r: function(arg0) {
            clearTimeout(arg0);
        },
        ___________________________s: function(arg0) {
            arg0.close();
        },
        ___________________________t: function() { return handleError(function (arg0) {
            arg0.close();
        }, arguments); },
        __________________________u: function(arg0) {
            const ret = arg0.code;
            return ret;
        },
        __________________________________v: function(arg0) {
            const ret = arg0.createAnswer();
            return ret;
        },
        _______________________________________w: function() { return handleError(function (arg0, arg1, arg2, arg3) {
            const ret = arg0.createDataChannel(getStringFromWasm0(arg1, arg2), arg3);
            return ret;
        }, arguments); },
        _______________________________________x: function(arg0, arg1, arg2, arg3) {
            const ret = arg0.createDataChannel(getStringFromWasm0(arg1, arg2), arg3);
            return ret;
        },
        _________________________________y: function(arg0) {
            const ret = arg0.createOffer();
            return ret;
        },
        __________________________z: function(arg0) {
            const ret = arg0.data;
            return ret;
        },
        _________________________10: function(arg0) {
            const ret = arg0.done;
            return ret;
        },
        __________________________11: function(arg0) {
            console.error(arg0);
        },
        __________________________12: function() { return handleError(function (arg0, arg1, arg2) {
            const ret = fetch(getStringFromWasm0(arg0, arg1), arg2);
            return ret;
        }, arguments); },
        ____________________________________13: function() { return handleError(function (arg0, arg1) {
            globalThis.crypto.getRandomValues(getArrayU8FromWasm0(arg0, arg1));
        }, arguments); },
        _____________________________14: function(arg0) {
            const ret = arg0.getStats();
            return ret;
        },
        ________________________15: function(arg0, arg1) {
            const ret = arg0.get(arg1);
            return ret;
        },
        ________________________16: function() { return handleError(function (arg0, arg1) {
            const ret = Reflect.get(arg0, arg1);
            return ret;
        }, arguments); },
        ___________________________17: function(arg0) {
            const ret = arg0.hidden;
            return ret;
        },
        _________________________18: function(arg0, arg1) {
            const ret = arg1.href;
            const ptr1 = passStringToWasm0(ret, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
            const len1 = WASM_VECTOR_LEN;
            getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 1, len1, true);
            getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 0, ptr1, true);
        },
        ______________________________________19: function(arg0) {
            const ret = arg0.iceGatheringState;
            return (__wbindgen_enum_RtcIceGatheringState.indexOf(ret) + 1 || 4) - 1;
        },
        ___________________________________________1a: function(arg0) {
            let result;
            try {
                result = arg0 instanceof ArrayBuffer;
            } catch (_) {
                result = false;
            }
            const ret = result;
            return ret;
        },
        _____________________________________1b: function(arg0) {
            let result;
            try {
                result = arg0 instanceof Error;
            } catch (_) {
                result = false;
            }
            const ret = result;
            return ret;
        },
        ________________________________________1c: function(arg0) {
            let result;
            try {
                result = arg0 instanceof Response;
            } catch (_) {
                result = false;
            }
            const ret = result;
            return ret;
        },
        _______________________1d: function(arg0, arg1) {
            const ret = Object.is(arg0, arg1);
            return ret;
        },
        ___________________________1e: function(arg0) {
            const ret = arg0.length;
            return ret;
        },
        ___________________________1f: function(arg0) {
            const ret = arg0.length;
            return ret;
        },
        ___________________________1g: function(arg0) {
            const ret = arg0.length;
            return ret;
        },
        _____________________________________1h: function(arg0) {
            const ret = arg0.localDescription;
            return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
        },
        ______________________________________1i: function(arg0) {
            const ret = arg0.maxPacketLifeTime;
            return isLikeNone(ret) ? 0xFFFFFF : ret;
        },
        ___________________________________1j: function(arg0) {
            const ret = arg0.maxRetransmits;
            return isLikeNone(ret) ? 0xFFFFFF : ret;
        },
        ____________________________1k: function(arg0) {
            const ret = arg0.message;
            return ret;
        },
        _________________________1l: function(arg0) {
            const ret = arg0.name;
            return ret;
        },
        ________________________1m: function() { return handleError(function (arg0, arg1) {
            const ret = new URL(getStringFromWasm0(arg0, arg1));
            return ret;
        }, arguments); },
        ________________________1n: function(arg0, arg1) {
            const ret = new Error(getStringFromWasm0(arg0, arg1));
            return ret;
        },
        ________________________1o: function() {
            const ret = new MessageChannel();
            return ret;
        },
        ________________________1p: function(arg0) {
            const ret = new Uint8Array(arg0);
            return ret;
        },
        ________________________1q: function() {
            const ret = new Object();
            return ret;
        },
        ________________________1r: function() {
            const ret = new Array();
            return ret;
        },
        ________________________1s: function() { return handleError(function (arg0) {
            const ret = new ArrayBuffer(arg0 >>> 0);
            return ret;
        }, arguments); },
        ________________________1t: function() { return handleError(function (arg0, arg1) {
            const ret = new WebSocket(getStringFromWasm0(arg0, arg1));
            return ret;
        }, arguments); },
        ________________________1u: function() {
            const ret = new AbortController();
            return ret;
        },
        ___________________________________1v: function(arg0, arg1) {
            const ret = new Uint8Array(getArrayU8FromWasm0(arg0, arg1));
            return ret;
        },
        ______________________________1w: function(arg0, arg1) {
            try {
                var state0 = {a: arg0, b: arg1};
                var cb0 = (arg0, arg1) => {
                    const a = state0.a;
                    state0.a = 0;
                    try {
                        return wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___js_sys_ba5c03473cfb26e2___Function_fn_wasm_bindgen_b115dc2884e5c414___JsValue_____wasm_bindgen_b115dc2884e5c414___sys__Undefined___js_sys_ba5c03473cfb26e2___Function_fn_wasm_bindgen_b115dc2884e5c414___JsValue_____wasm_bindgen_b115dc2884e5c414___sys__Undefined_______true_(a, state0.b, arg0, arg1);
                    } finally {
                        state0.a = a;
                    }
                };
                const ret = new Promise(cb0);
                return ret;
            } finally {
                state0.a = 0;
            }
        },
        ___________________________________________1x: function() { return handleError(function (arg0) {
            const ret = new RTCPeerConnection(arg0);
            return ret;
        }, arguments); },
        ____________________________________1y: function(arg0) {
            const ret = new Uint8Array(arg0 >>> 0);
            return ret;
        },
        _________________________1z: function() { return handleError(function (arg0) {
            const ret = arg0.next();
            return ret;
        }, arguments); },
        ________________________20: function() {
            const ret = performance.now();
            return ret;
        },
        ________________________21: function() {
            const ret = Date.now();
            return ret;
        },
        _______________________22: function(arg0, arg1) {
            const ret = Array.of(arg0, arg1);
            return ret;
        },
        __________________________23: function(arg0) {
            const ret = arg0.port1;
            return ret;
        },
        __________________________24: function(arg0) {
            const ret = arg0.port2;
            return ret;
        },
        ________________________________25: function(arg0, arg1) {
            arg0.postMessage(arg1);
        },
        _____________________________________26: function(arg0, arg1, arg2) {
            Uint8Array.prototype.set.call(getArrayU8FromWasm0(arg0, arg1), arg2);
        },
        _________________________27: function(arg0, arg1) {
            const ret = arg0.push(arg1);
            return ret;
        },
        ___________________________________28: function(arg0) {
            const ret = arg0.queueMicrotask;
            return ret;
        },
        ___________________________________29: function(arg0) {
            queueMicrotask(arg0);
        },
        _______________________________2a: function(arg0) {
            const ret = arg0.readyState;
            return (__wbindgen_enum_RtcDataChannelState.indexOf(ret) + 1 || 5) - 1;
        },
        _______________________________2b: function(arg0) {
            const ret = arg0.readyState;
            return ret;
        },
        ___________________________2c: function(arg0, arg1) {
            const ret = arg1.reason;
            const ptr1 = passStringToWasm0(ret, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
            const len1 = WASM_VECTOR_LEN;
            getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 1, len1, true);
            getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 0, ptr1, true);
        },
        ____________________________2d: function(arg0) {
            const ret = Promise.resolve(arg0);
            return ret;
        },
        ________________________2e: function(arg0, arg1) {
            const ret = arg1.sdp;
            const ptr1 = passStringToWasm0(ret, wasm.__wbindgen_malloc, wasm.__wbindgen_realloc);
            const len1 = WASM_VECTOR_LEN;
            getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 1, len1, true);
            getDataViewMemory0().setInt32((arg0 >>> 0) + 4 * 0, ptr1, true);
        },
        _________________________2f: function() { return handleError(function (arg0, arg1, arg2) {
            arg0.send(getArrayU8FromWasm0(arg1, arg2));
        }, arguments); },
        _________________________2g: function() { return handleError(function (arg0, arg1, arg2) {
            arg0.send(getStringFromWasm0(arg1, arg2));
        }, arguments); },
        _________________________2h: function() { return handleError(function (arg0, arg1, arg2) {
            arg0.send(getArrayU8FromWasm0(arg1, arg2));
        }, arguments); },
        ________________________________________2i: function(arg0, arg1) {
            const ret = arg0.setLocalDescription(arg1);
            return ret;
        },
        _________________________________________2j: function(arg0, arg1) {
            const ret = arg0.setRemoteDescription(arg1);
            return ret;
        },
        _______________________________2k: function(arg0, arg1) {
            const ret = setTimeout(arg0, arg1);
            return ret;
        },
        ________________________2l: function() { return handleError(function (arg0, arg1, arg2) {
            const ret = Reflect.set(arg0, arg1, arg2);
            return ret;
        }, arguments); },
        ________________________2m: function(arg0, arg1, arg2) {
            arg0.set(getArrayU8FromWasm0(arg1, arg2));
        },
        ___________________________________2n: function(arg0, arg1) {
            arg0.binaryType = __wbindgen_enum_RtcDataChannelType[arg1];
        },
        ___________________________________2o: function(arg0, arg1) {
            arg0.binaryType = __wbindgen_enum_BinaryType[arg1];
        },
        ___________________________________________________2p: function(arg0, arg1) {
            arg0.bufferedAmountLowThreshold = arg1 >>> 0;
        },
        ___________________________________2q: function(arg0, arg1, arg2) {
            arg0.credential = getStringFromWasm0(arg1, arg2);
        },
        _____________________________2r: function(arg0, arg1, arg2) {
            arg0.hash = getStringFromWasm0(arg1, arg2);
        },
        ____________________________________2s: function(arg0, arg1) {
            arg0.iceServers = arg1;
        },
        _____________________________________________2t: function(arg0, arg1) {
            arg0.iceTransportPolicy = __wbindgen_enum_RtcIceTransportPolicy[arg1];
        },
        ___________________________2u: function(arg0, arg1) {
            arg0.id = arg1;
        },
        ________________________________________2v: function(arg0, arg1) {
            arg0.maxRetransmits = arg1;
        },
        ___________________________________2w: function(arg0, arg1) {
            arg0.negotiated = arg1 !== 0;
        },
        ____________________________________________2x: function(arg0, arg1) {
            arg0.onbufferedamountlow = arg1;
        },
        ________________________________2y: function(arg0, arg1) {
            arg0.onclose = arg1;
        },
        ________________________________2z: function(arg0, arg1) {
            arg0.onclose = arg1;
        },
        ________________________________________________30: function(arg0, arg1) {
            arg0.onconnectionstatechange = arg1;
        },
        ______________________________________31: function(arg0, arg1) {
            arg0.ondatachannel = arg1;
        },
        _______________________________________32: function(arg0, arg1) {
            arg0.onicecandidate = arg1;
        },
        ___________________________________________________33: function(arg0, arg1) {
            arg0.oniceconnectionstatechange = arg1;
        },
        __________________________________________________34: function(arg0, arg1) {
            arg0.onicegatheringstatechange = arg1;
        },
        __________________________________35: function(arg0, arg1) {
            arg0.onmessage = arg1;
        },
        __________________________________36: function(arg0, arg1) {
            arg0.onmessage = arg1;
        },
        __________________________________37: function(arg0, arg1) {
            arg0.onmessage = arg1;
        },
        _______________________________38: function(arg0, arg1) {
            arg0.onopen = arg1;
        },
        _______________________________39: function(arg0, arg1) {
            arg0.onopen = arg1;
        },
        ________________________________3a: function(arg0, arg1) {
            arg0.ordered = arg1 !== 0;
        },
        ____________________________3b: function(arg0, arg1, arg2) {
            arg0.sdp = getStringFromWasm0(arg1, arg2);
        },
        _____________________________3c: function(arg0, arg1) {
            arg0.type = __wbindgen_enum_RtcSdpType[arg1];
        },
        _____________________________3d: function(arg0, arg1) {
            arg0.urls = arg1;
        },
        _________________________________3e: function(arg0, arg1, arg2) {
            arg0.username = getStringFromWasm0(arg1, arg2);
        },
        _____________________________________________3f: function() {
            const ret = typeof document === 'undefined' ? undefined : document;
            return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
        },
        ___________________________________________3g: function() {
            const ret = typeof global === 'undefined' ? undefined : global;
            return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
        },
        ________________________________________________3h: function() {
            const ret = typeof globalThis === 'undefined' ? undefined : globalThis;
            return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
        },
        _________________________________________3i: function() {
            const ret = typeof self === 'undefined' ? undefined : self;
            return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
        },
        ___________________________________________3j: function() {
            const ret = typeof window === 'undefined' ? undefined : window;
            return isLikeNone(ret) ? 0 : addToExternrefTable0(ret);
        },
        ___________________________3k: function(arg0) {
            const ret = arg0.status;
            return ret;
        },
        _____________________________3l: function(arg0, arg1, arg2) {
            const ret = arg0.subarray(arg1 >>> 0, arg2 >>> 0);
            return ret;
        },
        _________________________3m: function(arg0, arg1, arg2) {
            const ret = arg0.then(arg1, arg2);
            return ret;
        },
        _________________________3n: function(arg0, arg1) {
            const ret = arg0.then(arg1);
            return ret;
        },
        _____________________________3o: function() { return handleError(function (arg0, arg1) {
            const ret = arg0.toString(arg1);
            return ret;
        }, arguments); },
        __________________________3p: function(arg0) {
            const ret = arg0.value;
            return ret;
        },
        ___________________________3q: function(arg0) {
            const ret = arg0.values();
            return ret;
        },
        _________________________3r: function(arg0, arg1) {
            console.warn(getStringFromWasm0(arg0, arg1));
        },
        __wbindgen_generic_0000000000000001: function(arg0, arg1) {
            // Cast intrinsic for `Closure(Closure { owned: true, function: Function { arguments: [Externref], shim_idx: 118, ret: Result(Unit), inner_ret: Some(Result(Unit)) }, mutable: true }) -> Externref`.
            const ret = makeMutClosure(arg0, arg1, wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue__core_6a51abefd5362b2___result__Result_____wasm_bindgen_b115dc2884e5c414___JsError___true_);
            return ret;
        },
        __wbindgen_generic_0000000000000002: function(arg0, arg1) {
            // Cast intrinsic for `Closure(Closure { owned: true, function: Function { arguments: [Externref], shim_idx: 4, ret: Unit, inner_ret: Some(Unit) }, mutable: true }) -> Externref`.
            const ret = makeMutClosure(arg0, arg1, wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true_);
            return ret;
        },
        __wbindgen_generic_0000000000000003: function(arg0, arg1) {
            // Cast intrinsic for `Closure(Closure { owned: true, function: Function { arguments: [NamedExternref("CloseEvent")], shim_idx: 4, ret: Unit, inner_ret: Some(Unit) }, mutable: true }) -> Externref`.
            const ret = makeMutClosure(arg0, arg1, wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true__8);
            return ret;
        },
        __wbindgen_generic_0000000000000004: function(arg0, arg1) {
            // Cast intrinsic for `Closure(Closure { owned: true, function: Function { arguments: [NamedExternref("MessageEvent")], shim_idx: 4, ret: Unit, inner_ret: Some(Unit) }, mutable: true }) -> Externref`.
            const ret = makeMutClosure(arg0, arg1, wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true__9);
            return ret;
        },
        __wbindgen_generic_0000000000000005: function(arg0, arg1) {
            // Cast intrinsic for `Closure(Closure { owned: true, function: Function { arguments: [], shim_idx: 17, ret: Unit, inner_ret: Some(Unit) }, mutable: true }) -> Externref`.
            const ret = makeMutClosure(arg0, arg1, wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke_______true_);
            return ret;
        },
        __wbindgen_generic_0000000000000006: function(arg0) {
            // Cast intrinsic for `F64 -> Externref`.
            const ret = arg0;
            return ret;
        },
        __wbindgen_generic_0000000000000007: function(arg0, arg1) {
            // Cast intrinsic for `Ref(String) -> Externref`.
            const ret = getStringFromWasm0(arg0, arg1);
            return ret;
        },
        __wbindgen_init_externref_table: function() {
            const table = wasm.__wbindgen_externrefs;
            table.set(0, undefined);
            table.set(1024, undefined);
            table.set(1025, null);
            table.set(1026, true);
            table.set(1027, false);
        },
    };
    return {
        __proto__: null,
        "./wasm_bg.js": import0,
    };
}

function wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke_______true_(arg0, arg1) {
    wasm.wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke_______true_(arg0, arg1);
}

function wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true_(arg0, arg1, arg2) {
    wasm.wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true_(arg0, arg1, arg2);
}

function wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true__8(arg0, arg1, arg2) {
    wasm.wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true__8(arg0, arg1, arg2);
}

function wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true__9(arg0, arg1, arg2) {
    wasm.wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue______true__9(arg0, arg1, arg2);
}

function wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue__core_6a51abefd5362b2___result__Result_____wasm_bindgen_b115dc2884e5c414___JsError___true_(arg0, arg1, arg2) {
    const ret = wasm.wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___wasm_bindgen_b115dc2884e5c414___JsValue__core_6a51abefd5362b2___result__Result_____wasm_bindgen_b115dc2884e5c414___JsError___true_(arg0, arg1, arg2);
    if (ret[1]) {
        throw takeFromExternrefTable0(ret[0]);
    }
}

function wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___js_sys_ba5c03473cfb26e2___Function_fn_wasm_bindgen_b115dc2884e5c414___JsValue_____wasm_bindgen_b115dc2884e5c414___sys__Undefined___js_sys_ba5c03473cfb26e2___Function_fn_wasm_bindgen_b115dc2884e5c414___JsValue_____wasm_bindgen_b115dc2884e5c414___sys__Undefined_______true_(arg0, arg1, arg2, arg3) {
    wasm.wasm_bindgen_b115dc2884e5c414___convert__closures_____invoke___js_sys_ba5c03473cfb26e2___Function_fn_wasm_bindgen_b115dc2884e5c414___JsValue_____wasm_bindgen_b115dc2884e5c414___sys__Undefined___js_sys_ba5c03473cfb26e2___Function_fn_wasm_bindgen_b115dc2884e5c414___JsValue_____wasm_bindgen_b115dc2884e5c414___sys__Undefined_______true_(arg0, arg1, arg2, arg3);
}


const __wbindgen_enum_BinaryType = ["blob", "arraybuffer"];


const __wbindgen_enum_RtcDataChannelState = ["connecting", "open", "closing", "closed"];


const __wbindgen_enum_RtcDataChannelType = ["arraybuffer", "blob"];


const __wbindgen_enum_RtcIceGatheringState = ["new", "gathering", "complete"];


const __wbindgen_enum_RtcIceTransportPolicy = ["relay", "all"];


const __wbindgen_enum_RtcSdpType = ["offer", "pranswer", "answer", "rollback"];
const PeerFinalization = (typeof FinalizationRegistry === 'undefined')
    ? { register: () => {}, unregister: () => {} }
    : new FinalizationRegistry(ptr => wasm.__wbg_peer_free(ptr, 1));

function addToExternrefTable0(obj) {
    const idx = wasm.__externref_table_alloc();
    wasm.__wbindgen_externrefs.set(idx, obj);
    return idx;
}

function _assertClass(instance, klass) {
    if (!(instance instanceof klass)) {
        throw new Error(`expected instance of ${klass.name}`);
    }
}

const CLOSURE_DTORS = (typeof FinalizationRegistry === 'undefined')
    ? { register: () => {}, unregister: () => {} }
    : new FinalizationRegistry(state => wasm.__wbindgen_destroy_closure(state.a, state.b));

function getArrayU8FromWasm0(ptr, len) {
    ptr = ptr >>> 0;
    return getUint8ArrayMemory0().subarray(ptr / 1, ptr / 1 + len);
}

let cachedDataViewMemory0 = null;
function getDataViewMemory0() {
    if (cachedDataViewMemory0 === null || cachedDataViewMemory0.buffer.detached === true || (cachedDataViewMemory0.buffer.detached === undefined && cachedDataViewMemory0.buffer !== wasm.memory.buffer)) {
        cachedDataViewMemory0 = new DataView(wasm.memory.buffer);
    }
    return cachedDataViewMemory0;
}

function getStringFromWasm0(ptr, len) {
    ptr = ptr >>> 0;
    if (len <= 12) {
        const mem = getUint8ArrayMemory0();
        const end = ptr + len;
        let str = '';
        let i = ptr;
        for (; i + 4 <= end; i += 4) {
            const a = mem[i], b = mem[i + 1], c = mem[i + 2], d = mem[i + 3];
            if ((a | b | c | d) > 0x7F) break;
            str += String.fromCharCode(a, b, c, d);
        }
        for (; i < end; i++) {
            if (mem[i] > 0x7F) break;
            str += String.fromCharCode(mem[i]);
        }
        if (i === end) return str;
    }
    return decodeText(getUint8ArrayMemory0().subarray(ptr, ptr + len));
}

let cachedUint8ArrayMemory0 = null;
function getUint8ArrayMemory0() {
    if (cachedUint8ArrayMemory0 === null || cachedUint8ArrayMemory0.byteLength === 0) {
        cachedUint8ArrayMemory0 = new Uint8Array(wasm.memory.buffer);
    }
    return cachedUint8ArrayMemory0;
}

function handleError(f, args) {
    try {
        return f.apply(this, args);
    } catch (e) {
        const idx = addToExternrefTable0(e);
        wasm.__wbindgen_exn_store(idx);
        return null;
    }
}

function isLikeNone(x) {
    return x === undefined || x === null;
}

function makeMutClosure(arg0, arg1, f) {
    const state = { a: arg0, b: arg1, cnt: 1 };
    const real = (...args) => {

        // First up with a closure we increment the internal reference
        // count. This ensures that the Rust closure environment won't
        // be deallocated while we're invoking it.
        state.cnt++;
        const a = state.a;
        state.a = 0;
        try {
            return f(a, state.b, ...args);
        } finally {
            state.a = a;
            real._wbg_cb_unref();
        }
    };
    real._wbg_cb_unref = () => {
        if (--state.cnt === 0) {
            wasm.__wbindgen_destroy_closure(state.a, state.b);
            state.a = 0;
            CLOSURE_DTORS.unregister(state);
        }
    };
    CLOSURE_DTORS.register(real, state, state);
    return real;
}

function passArray8ToWasm0(arg, malloc) {
    const ptr = malloc(arg.length * 1, 1) >>> 0;
    getUint8ArrayMemory0().set(arg, ptr / 1);
    WASM_VECTOR_LEN = arg.length;
    return ptr;
}

function passStringToWasm0(arg, malloc, realloc) {
    if (realloc === undefined) {
        const buf = cachedTextEncoder.encode(arg);
        const ptr = malloc(buf.length, 1) >>> 0;
        getUint8ArrayMemory0().subarray(ptr, ptr + buf.length).set(buf);
        WASM_VECTOR_LEN = buf.length;
        return ptr;
    }

    let len = arg.length;
    let ptr = malloc(len, 1) >>> 0;

    const mem = getUint8ArrayMemory0();

    let offset = 0;

    for (; offset < len; offset++) {
        const code = arg.charCodeAt(offset);
        if (code > 0x7F) break;
        mem[ptr + offset] = code;
    }
    if (offset !== len) {
        if (offset !== 0) {
            arg = arg.slice(offset);
        }
        ptr = realloc(ptr, len, len = offset + arg.length * 3, 1) >>> 0;
        const view = getUint8ArrayMemory0().subarray(ptr + offset, ptr + len);
        const ret = cachedTextEncoder.encodeInto(arg, view);

        offset += ret.written;
        ptr = realloc(ptr, len, offset, 1) >>> 0;
    }

    WASM_VECTOR_LEN = offset;
    return ptr;
}

function takeFromExternrefTable0(idx) {
    const value = wasm.__wbindgen_externrefs.get(idx);
    wasm.__externref_table_dealloc(idx);
    return value;
}

let cachedTextDecoder = new TextDecoder('utf-8', { ignoreBOM: true });
cachedTextDecoder.decode();
const MAX_SAFARI_DECODE_BYTES = 2146435072;
let numBytesDecoded = 0;
function decodeText(bytes) {
    numBytesDecoded += bytes.length;
    if (numBytesDecoded >= MAX_SAFARI_DECODE_BYTES) {
        cachedTextDecoder = new TextDecoder('utf-8', { ignoreBOM: true });
        cachedTextDecoder.decode();
        numBytesDecoded = bytes.length;
    }
    return cachedTextDecoder.decode(bytes);
}

const cachedTextEncoder = new TextEncoder();

if (!('encodeInto' in cachedTextEncoder)) {
    cachedTextEncoder.encodeInto = function (arg, view) {
        const buf = cachedTextEncoder.encode(arg);
        view.set(buf);
        return {
            read: arg.length,
            written: buf.length
        };
    };
}

let WASM_VECTOR_LEN = 0;

let wasmModule, wasmInstance, wasm;
function __wbg_finalize_init(instance, module) {
    wasmInstance = instance;
    wasm = instance.exports;
    wasmModule = module;
    cachedDataViewMemory0 = null;
    cachedUint8ArrayMemory0 = null;
    wasm.__wbindgen_start();
    return wasm;
}

async function __wbg_load(module, imports) {
    if (typeof Response === 'function' && module instanceof Response) {
        if (!module.ok) {
            throw new Error(`failed to fetch Wasm: ${module.status} ${module.statusText} fetching '${module.url}'`);
        }

        if (typeof WebAssembly.instantiateStreaming === 'function') {
            try {
                return await WebAssembly.instantiateStreaming(module, imports);
            } catch (e) {
                const validResponse = expectedResponseType(module.type);

                if (validResponse && module.headers.get('Content-Type') !== 'application/wasm') {
                    console.warn("`WebAssembly.instantiateStreaming` failed because your server does not serve Wasm with `application/wasm` MIME type. Falling back to `WebAssembly.instantiate` which is slower. Original error:\n", e);

                } else { throw e; }
            }
        }

        const bytes = await module.arrayBuffer();
        return await WebAssembly.instantiate(bytes, imports);
    } else {
        const instance = await WebAssembly.instantiate(module, imports);

        if (instance instanceof WebAssembly.Instance) {
            return { instance, module };
        } else {
            return instance;
        }
    }

    function expectedResponseType(type) {
        switch (type) {
            case 'basic': case 'cors': case 'default': return true;
        }
        return false;
    }
}

function initSync(module) {
    if (wasm !== undefined) return wasm;


    if (module !== undefined) {
        if (Object.getPrototypeOf(module) === Object.prototype) {
            ({module} = module)
        } else {
            console.warn('using deprecated parameters for `initSync()`; pass a single object instead')
        }
    }

    const imports = __wbg_get_imports();
    if (!(module instanceof WebAssembly.Module)) {
        module = new WebAssembly.Module(module);
    }
    const instance = new WebAssembly.Instance(module, imports);
    return __wbg_finalize_init(instance, module);
}

let __wbg_init_promise;
async function __wbg_init(module_or_path) {
    if (wasm !== undefined) return wasm;
    if (__wbg_init_promise === undefined) {
        __wbg_init_promise = __wbg_init_once(module_or_path);
        __wbg_init_promise.catch(() => { __wbg_init_promise = undefined; });
    }
    return __wbg_init_promise;
}

async function __wbg_init_once(module_or_path) {

    if (module_or_path !== undefined) {
        if (Object.getPrototypeOf(module_or_path) === Object.prototype) {
            ({module_or_path} = module_or_path)
        } else {
            console.warn('using deprecated parameters for the initialization function; pass a single object instead')
        }
    }


    const imports = __wbg_get_imports();

    if (typeof module_or_path === 'string' || (typeof Request === 'function' && module_or_path instanceof Request) || (typeof URL === 'function' && module_or_path instanceof URL)) {
        module_or_path = fetch(module_or_path);
    }

    const { instance, module } = await __wbg_load(await module_or_path, imports);

    return __wbg_finalize_init(instance, module);
}

export { initSync, __wbg_init as default };
